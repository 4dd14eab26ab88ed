// The lower bound for a command in Node: connects to HOST:PORT, and exits.
const [host, port] = process.argv[2].split(':');
require('node:net').connect(Number(port), host, () => process.exit(0));
