// Decides which differences from an earlier release are allowed by `accepted.yaml`. That file documents its own format.

/**
 * Throws if an entry of `accepted.yaml` is incomplete. In particular, a metric needs a `ceiling`, and a failing test
 * its `error` text.
 */
export function checkEntries(entries) {
  for (const entry of entries) {
    const { reason, part, release, name, ceiling, error } = entry;
    const refuse = (problem) => {
      throw new Error(`accepted.yaml: ${problem}: ${JSON.stringify(entry)}`);
    };
    if (![reason, part, release, name].every((text) => typeof text === 'string' && text !== ''))
      refuse('an entry needs the strings reason, part, release and name');
    if (part === 'loads' && !Number.isFinite(ceiling)) refuse('a figure needs a ceiling');
    if (['tests', 'clients', 'setups'].includes(part) && !error) refuse('a test needs the text of its error');
  }
}

/**
 * Matches differences with the entries of `accepted.yaml`. Each entry allows one difference.
 * @param entries  the entries for one check and one release
 * @param differences  each has a `name`; a metric also has a `value`, and a failing test an `error`
 * @returns the `accepted` and `rejected` differences, and the `unused` entries
 */
export function judgeDifferences(entries, differences) {
  const verdict = { accepted: [], rejected: [], unused: [...entries] };
  for (const difference of differences) {
    const index = verdict.unused.findIndex(({ name }) => name === difference.name);
    const [entry] = index < 0 ? [] : verdict.unused.splice(index, 1);
    verdict[entry !== undefined && excuses(entry, difference) ? 'accepted' : 'rejected'].push(difference);
  }
  return verdict;
}

const excuses = ({ ceiling, error }, difference) =>
  (difference.value === undefined || difference.value <= ceiling) &&
  (difference.error === undefined || difference.error.includes(error));
