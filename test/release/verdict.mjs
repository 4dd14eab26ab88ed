// Decides which differences from a release `accepted.yaml` excuses. That file describes its entries.

/** @throws if an entry could excuse more than one test, or a figure of any size */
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
 * @param entries  those for one part and one release
 * @param differences  each has a `name`; a figure also has its `value`, and a test its `error`
 * @returns the differences as `accepted` and `rejected`, and the `unused` entries. An entry excuses one difference.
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
