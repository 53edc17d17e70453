import { type StoredJob, type StoredState, storedStates } from '../../../../core/contracts/job-store.ts'

/** As `jobJson` writes it. */
export type JobJson = readonly [fields: string, body: string, note: string]

/** By their stored numbers. */
export const states: readonly (StoredState | undefined)[] = [undefined, ...storedStates, 'waiting']

export function jobOf([text, body, note]: JobJson): StoredJob {
  const fields = text.split('/')
  return {
    id: fields[1] as string,
    key: fields[3] as string,
    worker: fields[4] as string,
    state: states[Number(fields[5])] as StoredState,
    version: Number(fields[6]),
    order: Number(fields[7]),
    priority: Number(fields[8]),
    attempts: Number(fields[9]),
    atMs: Number(fields[10]),
    delivery: Number(fields[11]),
    uniqueUntilMs: Number(fields[12]),
    body,
    note,
  }
}

export interface JsonCodec {
  stringify(value: unknown): string
  parse(text: string): unknown
}

/** For a database whose encoding is not UTF-8: a character beyond ASCII is stored as DEL and four hexadecimal digits. */
export const asciiJson: JsonCodec = {
  stringify: (value) =>
    JSON.stringify(value).replace(
      /[^ -~]/g,
      (unit) => `\u007f${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    ),
  parse: (text) => JSON.parse(text.replaceAll('\u007f', '\\u')) as unknown,
}
