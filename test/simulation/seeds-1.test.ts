// Runs the cluster simulation with the first half of the fixed seeds.
import { testSeeds } from './seeds.ts';

testSeeds(0);
