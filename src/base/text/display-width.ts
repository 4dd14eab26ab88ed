/** The number of a terminal's columns that a line takes. East Asian characters and emoji take two. */
export const displayWidth = (text: string): number =>
  [...text.replace(/\p{M}/gu, '').replace(/[\u2e80-\ua4cf\uac00-\ud7a3\uff01-\uff60\p{sc=Han}\p{EPres}]/gu, '  ')]
    .length;
