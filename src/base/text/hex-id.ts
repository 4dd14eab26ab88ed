export const formatUnpaddedHexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16);
