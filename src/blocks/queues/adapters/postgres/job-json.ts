// Decodes the jobs in PostgreSQL's replies.
import { type StoredJob, type StoredState, storedStates } from '../../../../core/contracts/job-store.ts'

/** A job as `sql/tables.ts` writes it. `fields` is `QUEUE_NUMBER/ID/QUEUE_NUMBER/KEY/WORKER/STATE/...`. */
export type JobJson = readonly [fields: string, body: string, note: string]

/** The job states, by their stored numbers. The last is that of waiting jobs with a key. */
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

/** The jobs of a claim on the fast path, which all have no key, no priority and one attempt. Commas join numbers. */
export type ClaimColumns = [
  delivery: number,
  version: number,
  atMs: number,
  ids: string[],
  orders: string,
  uniqueUntilMs: string,
  notes: string[],
  bodies: string[],
]

export function jobsOfColumns(columns: ClaimColumns, worker: string): StoredJob[] {
  const [delivery, version, atMs, ids, orderList, uniqueUntilList, notes, bodies] = columns
  const orders = orderList.split(',')
  const uniqueUntilMs = uniqueUntilList.split(',')
  const jobs = ids.map(
    (id, i): StoredJob => ({
      id,
      key: '',
      worker,
      state: 'active',
      version,
      order: Number(orders[i]),
      priority: 0,
      attempts: 1,
      atMs,
      delivery,
      uniqueUntilMs: Number(uniqueUntilMs[i]),
      body: bodies[i] as string,
      note: notes[i] as string,
    }),
  )
  return jobs.sort((a, b) => a.order - b.order)
}

export interface JsonCodec {
  stringify(value: unknown): string
  parse(text: string): unknown
}

/** For a database that is not in UTF-8. It stores a character beyond ASCII as DEL and four hexadecimal digits. */
export const asciiJson: JsonCodec = {
  stringify: (value) =>
    JSON.stringify(value).replace(
      /[^ -~]/g,
      (unit) => `\u007f${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    ),
  parse: (text) => JSON.parse(text.replaceAll('\u007f', '\\u')) as unknown,
}
