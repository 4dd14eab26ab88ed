export const containersCache: string;
export const buildahFlags: readonly string[];
export const buildFlags: readonly string[];
