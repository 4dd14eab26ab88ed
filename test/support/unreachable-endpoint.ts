/**
 * An address without a server: a port that was just free, and that no server in this process will
 * get.
 */
import { freePorts } from './free-ports.mjs';

const [port = 0] = await freePorts(1);
export const unreachableEndpoint = `127.0.0.1:${port}`;
