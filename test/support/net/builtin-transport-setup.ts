// Runs before a test file: makes `connect` use the builtin transport by default.
import { transports } from '../../../src/client/transports.ts';

transports['grpc-js'] = transports.builtin;
