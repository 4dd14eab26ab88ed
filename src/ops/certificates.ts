/** The entry point that `cert` loads on demand, since the X.509 libraries would slow down every other command. */

export { CertificateError } from './certificates/common.ts';
export { pairCertificateFiles } from './certificates/file-pairs.ts';
export { inspectCertificate } from './certificates/inspect.ts';
export { createCa, issueCertificate, renewCertificates } from './certificates/issue.ts';
