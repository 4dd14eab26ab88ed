/** The version of tsetcd itself. The build replaces this module by a generated one, which also knows the commit. */
import manifest from '../../package.json' with { type: 'json' };

export const releaseVersion: string = manifest.version;

/** Like `releaseVersion`, but a build from a clone adds its commit unless that is the release: `1.2.3+0a1b2c3d`. */
export const buildVersion: string = releaseVersion;
