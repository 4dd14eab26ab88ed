/** The path contains something other than this store, such as etcd's bbolt file. */
export class BackendFormatError extends Error {
  readonly code: string = 'backend-format';
  readonly path: string;

  constructor(path: string, what: string) {
    super(`${path}: ${what}`);
    this.path = path;
  }
}

/** The store has a later format than this program knows. Nothing in it was changed. */
export class NewerFormatError extends BackendFormatError {
  override readonly code = 'newer-format';
  readonly version: number;

  constructor(path: string, version: number, known: number) {
    super(
      path,
      `written by a newer tsetcd, in format ${version} of the store (this version supports up to ${known}): nothing was changed; start the version that wrote it, or a later one`,
    );
    this.version = version;
  }
}
