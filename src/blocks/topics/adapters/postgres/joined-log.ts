import { hexOf } from '../../../../engines/postgres/command-json.ts'
import type { JoinedEntry, JoinedLog } from '../../sql-log.ts'
import { recordsIn } from './stored-batches.ts'
import type { TopicSettings } from '../../../../core/contracts/log.ts'

type SentEntry = { readonly value: string; readonly modRevision: number } | null

interface SentStream {
  readonly head: SentEntry
  readonly pending: SentEntry
  readonly staged: readonly string[]
}

/** The largest `lock_timeout`. */
const maxWaitMs = 2 ** 31 - 1

/** Reads topics and event streams inside a user's SQL transaction. `call` runs a function of `sql/joined-reads.ts`. */
export function joinedLog(call: (name: string, json: string) => Promise<unknown>): JoinedLog {
  const ask = <Reply>(name: string, request: object): Promise<Reply> =>
    call(`log_joined_${name}`, JSON.stringify(request)) as Promise<Reply>
  return {
    topic: async (topic) => (await ask<TopicSettings | null>('topic', topic)) ?? undefined,
    key: async (key) => entryOf(key, await ask('key', { key: hexOf(key) })),
    async stream([head, pending]) {
      const sent = await ask<SentStream>('stream', { head: hexOf(head), pending: hexOf(pending) })
      return [entryOf(head, sent.head), entryOf(pending, sent.pending), sent.staged.map(bytesOf)]
    },
    async values(from, offsets) {
      const batches = await ask<([low: number, data: string] | null)[]>('batches', { ...from, offsets })
      return batches.map((batch, i) => {
        if (batch === null) return undefined
        return recordsIn([{ low: batch[0], time_ms: 0, data: bytesOf(batch[1]) }], offsets[i])[0]?.value
      })
    },
    async takeTurn(head, waitMs) {
      await ask('turn', { head: hexOf(head), waitMs: Math.min(Math.max(1, Math.ceil(waitMs)), maxWaitMs) })
    },
  }
}

function entryOf(key: string, sent: SentEntry): JoinedEntry | undefined {
  return sent === null ? undefined : { ...sent, key, value: bytesOf(sent.value) }
}

function bytesOf(base64: string): Uint8Array {
  return Buffer.from(base64, 'base64')
}
