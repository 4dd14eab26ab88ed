/** Go's texts for system errors, which etcd's programs print. */
const errnoTexts: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EISDIR: 'is a directory',
  ENOTDIR: 'not a directory',
  EEXIST: 'file exists',
  ENOSPC: 'no space left on device',
  EROFS: 'read-only file system',
  EPERM: 'operation not permitted',
  ENOTEMPTY: 'directory not empty',
  ERR_FS_FILE_TOO_LARGE: 'file too large',
};

/**
 * The text for an errno code, such as `no such file or directory` for ENOENT; undefined for codes
 * that do not concern files.
 */
export function errnoText(code: string | undefined): string | undefined {
  return code === undefined ? undefined : errnoTexts[code];
}
