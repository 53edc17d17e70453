import type { Read } from './partition-judge.ts'

/** A linearizable read falls back to the local replica after `quorumRead`. */
export const timeoutsMs = { quorumRead: 300, read: 1_000, write: 5_000 } as const
export const ttlSeconds = 15

/** Both calls go to one node, and reject if it refuses or times out. */
export interface RegistryClient {
  renew(address: string, id: string, count: number): Promise<unknown>
  list(address: string): Promise<NonNullable<Read['answer']>>
}

export async function fetchJson<Reply>(url: string, init: RequestInit): Promise<Reply> {
  const reply = await fetch(url, init)
  const body = await reply.text()
  if (!reply.ok) throw new Error(`${url} answered ${reply.status}: ${body}`)
  return JSON.parse(body) as Reply
}

/** For Althing's HTTP API, which the naive registry serves too. */
export const httpClient: RegistryClient = {
  renew: (address, id, count) =>
    fetchJson(`http://${address}/api/v1/services/shop/${id}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({
        address: '127.0.0.1:80',
        ttl: `${ttlSeconds}s`,
        metadata: { count: String(count) },
      }),
      signal: AbortSignal.timeout(timeoutsMs.write),
    }),
  list: async (address) => {
    const url = `http://${address}/api/v1/services/shop?timeout=${timeoutsMs.quorumRead}ms`
    return entriesOf(await fetchJson(url, { signal: AbortSignal.timeout(timeoutsMs.read) }))
  },
}

interface Answer {
  readonly stale: boolean
  readonly revision: number
  readonly instances: readonly {
    readonly id: string
    readonly revision?: number
    readonly metadata: { readonly count: string }
  }[]
}

function entriesOf(answer: unknown): NonNullable<Read['answer']> {
  const { stale, revision, instances: found } = answer as Answer
  const entries = found.map(({ id, metadata, revision: own = 0 }) => {
    return [id, { count: Number(metadata.count), revision: own }] as const
  })
  return { stale, revision, entries: new Map(entries) }
}
