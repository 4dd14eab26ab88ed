/** Provides an address that refuses connections. Its port is reserved, so no test server will listen on it. */
import { freePorts } from './free-ports.mjs';

const [port = 0] = await freePorts(1);
export const unreachableEndpoint = `127.0.0.1:${port}`;
