export const pageModule: string;
