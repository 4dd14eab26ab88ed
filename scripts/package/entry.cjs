'use strict';
// Entry point of the single executable. Like bin/tsetcd, but loads the embedded bundles instead of those in dist/.
const { basename } = require('node:path');
const { getAssetKeys, getRawAsset } = require('node:sea');
const { compileText, run, start } = require('../../bin/load.cjs');

const assetNames = new Set(getAssetKeys());
const bytes = (name) => Buffer.from(getRawAsset(name));

/** Loads an embedded bundle and returns its exports. */
function bundle(name) {
  if (name.startsWith('lib/')) return requireEmbedded(`./${name}`);
  const cached = assetNames.has(`${name}.cache`) ? bytes(`${name}.cache`) : undefined;
  const script = compileText(bytes(name).latin1Slice(), `tsetcd/${name}`, cached);
  return run(script, process.execPath, requireEmbedded);
}

const loaded = new Map();

/** The `require` of the embedded files. Every relative path names a file of dist/lib. */
function requireEmbedded(name) {
  if (!name.startsWith('./')) return require(name);
  const path = `lib/${basename(name)}`;
  if (!loaded.has(path))
    loaded.set(path, run(compileText(bytes(path).toString(), `tsetcd/${path}`), process.execPath, requireEmbedded));
  return loaded.get(path);
}

start(bundle);
