'use strict';
// The first lines of the single executable: bin/tsetcd with the bundles that the file carries instead of those of dist/.
const { getAssetKeys, getRawAsset } = require('node:sea');
const { compileText, run, start } = require('../../bin/load.cjs');

const bytes = (name) => Buffer.from(getRawAsset(name));

/** Exports of a bundle; those that few commands want are asked for by a path as in `dist/`. */
function bundle(name) {
  const cached = getAssetKeys().includes(`${name}.cache`) ? bytes(`${name}.cache`) : undefined;
  const script = compileText(bytes(name).latin1Slice(), `tsetcd/${name}`, cached);
  return run(script, process.execPath, (path) => (path.startsWith('./') ? library(path.slice(2)) : require(path)));
}

const loaded = new Map();
function library(path) {
  if (!loaded.has(path))
    loaded.set(path, run(compileText(bytes(path).toString(), `tsetcd/${path}`), process.execPath, require));
  return loaded.get(path);
}

start(bundle);
