'use strict';
// Entry point of the single executable. Like bin/tsetcd, but loads the embedded bundles instead of those in dist/.
const { getAssetKeys, getRawAsset } = require('node:sea');
const { compileText, run, start } = require('../../bin/load.cjs');

const bytes = (name) => Buffer.from(getRawAsset(name));

/** Loads an embedded bundle and returns its exports. Rarely needed bundles are required by their path in `dist/`. */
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
