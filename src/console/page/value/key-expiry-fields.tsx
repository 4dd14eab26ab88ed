/** Asks how long a key is kept: until it is deleted, for a time, or as long as a lease. */
import type { JSX } from 'preact';
import { type ConsoleParams, ttlSecondsMax } from '../../protocol.ts';
import { Input, Select } from '../controls.tsx';
import { t } from '../texts.ts';

export interface KeyExpiry {
  readonly kind: keyof typeof t.life.kinds;
  /** Seconds, a duration or the id of a lease, as typed. */
  readonly text: string;
}

/** Digits without a unit are seconds. */
const durationPattern = /^(?=\d+$|.*\D$)(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s?)?$/;

/** @throws Error if the text is not a valid TTL or lease ID */
export function parseKeyExpiry({ kind, text }: KeyExpiry): Pick<ConsoleParams<'save'>, 'ttl' | 'lease'> {
  if (kind === 'ever') return { lease: '0' };
  if (kind === 'lease') {
    if (!/^[0-9a-f]{1,16}$/i.test(text.trim())) throw new Error(t.life.noLease);
    return { lease: text.trim() };
  }
  const [, days = 0, hours = 0, minutes = 0, seconds = 0] = durationPattern.exec(text.trim()) ?? [];
  const ttl = 86_400 * Number(days) + 3600 * Number(hours) + 60 * Number(minutes) + Number(seconds);
  if (ttl > ttlSecondsMax) throw new Error(t.life.tooLong);
  if (ttl < 1) throw new Error(t.life.noTime);
  return { ttl };
}

export function KeyExpiryFields({
  life,
  onChange,
  autoFocus = false,
}: {
  autoFocus?: boolean;
  life: KeyExpiry;
  onChange: (life: KeyExpiry) => void;
}): JSX.Element {
  return (
    <>
      <Select
        label={t.life.label}
        labelAt="start"
        options={t.life.kinds}
        value={life.kind}
        onChange={(kind) => onChange({ kind, text: '' })}
      />
      {life.kind !== 'ever' && (
        <Input
          class="mono"
          aria-label={t.life.fields[life.kind]}
          placeholder={t.life.fields[life.kind]}
          value={life.text}
          autoFocus={autoFocus}
          onInput={(text) => onChange({ ...life, text })}
        />
      )}
      {life.kind === 'lease' && <span class="quiet">{t.life.shared}</span>}
    </>
  );
}
