/** The smallest number of voters that is more than half of them. */
export function majoritySize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

export function hasMajority(count: number, voters: number): boolean {
  return count >= majoritySize(voters);
}
