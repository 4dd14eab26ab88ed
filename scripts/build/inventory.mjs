// Lists the bundled packages: their licence texts, which those licences require us to include, and an SBOM.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifest, readBuildVersion, top } from '../lib/project.mjs';

/** @param files  paths of all bundled files, relative to the project */
export function writeInventory(out, files) {
  const dirs = new Set([...files].flatMap((file) => /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? []));
  const installed = [...dirs].sort().map((dir) => readPackage(join(top, dir)));
  // One version of a package may be installed in several directories.
  const packages = [...new Map(installed.map((p) => [`${p.name}@${p.version}`, p])).values()];

  const licences = packages.map((p) => `${p.name} ${p.version}, ${p.license}\n\n${p.licenceText}\n`);
  writeFileSync(
    join(out, 'LICENSES.txt'),
    `tsetcd contains these packages.\n\n${licences.join(`\n${'-'.repeat(80)}\n\n`)}`,
  );

  // No time stamp or serial number, so that builds are reproducible.
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: { ...toComponent(manifest), type: 'application', version: readBuildVersion() } },
    components: packages.map(toComponent),
  };
  writeFileSync(join(out, 'sbom.cdx.json'), `${JSON.stringify(sbom, undefined, 2)}\n`);
}

function readPackage(dir) {
  const { name, version, license } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));
  const files = readdirSync(dir).filter((f) => /^(licen[cs]e|copying|notice)/i.test(f));
  // Some of AWS's packages lack the text of their licence, which is the same as ours.
  const paths =
    files.length === 0 && license === manifest.license ? [join(top, 'LICENSE')] : files.map((f) => join(dir, f));
  return {
    name,
    version,
    license,
    licenceText: paths.map((path) => readFileSync(path, 'utf8').trim()).join('\n\n'),
  };
}

function toComponent({ name, version, license }) {
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  return { type: 'library', name, version, purl, licenses: [{ expression: license }] };
}
