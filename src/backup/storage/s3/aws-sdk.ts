/**
 * The parts of AWS's SDK that tsetcd uses. The build makes this module a file of its own, which is read on first use.
 * The SDK's default provider chain is left out, since it asks the instance metadata service.
 */
export { fromHttp } from '@aws-sdk/credential-provider-http';
export { fromIni } from '@aws-sdk/credential-provider-ini';
export { fromWebToken } from '@aws-sdk/credential-provider-web-identity';
export { getDefaultRoleAssumer, getDefaultRoleAssumerWithWebIdentity } from '@aws-sdk/nested-clients/sts';
export { externalDataInterceptor, parseKnownFiles } from '@smithy/core/config';
export { buildQueryString, HttpResponse } from '@smithy/core/protocols';
