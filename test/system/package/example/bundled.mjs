// A minimal client program, which package.test.ts bundles and runs.
import { connect } from 'tsetcd';

const client = connect({ endpoints: [process.argv[2]] });
void client
  .getText('foo')
  .then((text) => console.log(text))
  .finally(() => client.close());
