// Runs the cluster simulation with the second half of the fixed seeds.
import { testSeeds } from './seeds.ts';

testSeeds(1);
