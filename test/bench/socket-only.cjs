// Connects to HOST:PORT and exits. This gives a lower bound for the run time of any CLI command written for Node.
const [host, port] = process.argv[2].split(':');
require('node:net').connect(Number(port), host, () => process.exit(0));
