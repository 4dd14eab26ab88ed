export const formatUnpaddedHexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16);

export const formatPaddedHexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16).padStart(16, '0');
