/** What `tsetcd server` shows a person at a terminal: a summary, and log lines as text. */
import { resolve } from 'node:path';
import { versionBanner } from '../../base/version.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import { programNameForHints } from '../process/program-name.ts';
import { escapeTextForTerminal } from '../../base/text/quote.ts';
import type { LogSink } from '../../host/log/log-sink.ts';

/** Fields of a JSON line that only help the program's developers. */
const omitted: ReadonlySet<string> = new Set(['level', 'ts', 'msg', 'caller', 'logger', 'stacktrace', 'stack']);

/** Converts a line of the JSON log to `14:30:05 WARN  message  name=value …`. */
export function formatJsonLogAsText(json: string): string {
  const entry = JSON.parse(json) as Readonly<Record<string, unknown>>;
  const text = (name: string): string => (typeof entry[name] === 'string' ? entry[name] : '');
  const fields = Object.entries(entry)
    .filter(([name, value]) => !omitted.has(name) && value !== null && value !== '')
    .map(
      ([name, value]) =>
        ` ${name}=${typeof value === 'string' && /^[^\s"]+$/.test(value) ? value : JSON.stringify(value)}`,
    );
  const line = `${text('ts').slice(11, 19)} ${text('level').toUpperCase().padEnd(5)} ${text('msg')}${fields.length === 0 ? '' : ' '}${fields.join('')}`;
  return escapeTextForTerminal(`${line}\n${text('stack') === '' ? '' : `${text('stack')}\n`}`);
}

/** A sink for JSON lines that writes them to another one as text. */
export function createTextLogSink(sink: LogSink): LogSink {
  return {
    write: (line) => sink.write(formatJsonLogAsText(line)),
    flush: () => sink.flush(),
    close: () => sink.close(),
  };
}

/** The startup summary. It is printed before the member is ready, since it may wait a long time for its peers. */
export function formatStartupSummary(config: ServerConfig): string {
  const rows = [
    ['name', config.name],
    ['data directory', resolve(config.dataDir)],
    ['client URLs', config.advertiseClientUrls.join(', ')],
    ['peer URLs', config.initialAdvertisePeerUrls.join(', ')],
  ] as const;
  return escapeTextForTerminal(
    `${versionBanner}\n${rows.map(([name, value]) => `  ${name.padEnd(15)} ${value}\n`).join('')}`,
  );
}

/** Says that the member is ready and what to type next. */
export function formatReadyMessage([url = '']: readonly string[]): string {
  const isDefault = /^http:\/\/(localhost|127\.0\.0\.1):2379$/.test(url);
  const example = url.startsWith('https:')
    ? ''
    : ` Try in another terminal: ${programNameForHints()}${isDefault ? '' : ` --endpoints ${url}`} put greeting hello`;
  return `The member is ready at ${url}; Ctrl-C stops it.${example}`;
}
