import { type Althing, open } from 'althing'
import { startOurs } from '../our-cluster.ts'
import { type Client, type Entry, timeoutMs } from './entry.ts'

/** Three nodes, called through the published client. Each client holds a lock meanwhile. */
export function clusterEntry(
  description: string,
  query: string,
  callOf: (althing: Althing) => Client['call'] | Promise<Client['call']>,
): Entry {
  return {
    description: `${description}, on three nodes`,
    async start() {
      const cluster = await startOurs(3)
      const { addresses } = (await cluster.target()) as { addresses: readonly string[] }
      return {
        address: addresses.join(','),
        pids: cluster.pids,
        term: async () => Number(await cluster.term?.()),
        stop: () => cluster.stop(),
      }
    },
    async connect(address, role) {
      const althing = await open(`althing://${address}${query}`)
      const { locks } = query === '' ? althing : await open(`althing://${address}`)
      const { lost } = await locks.acquire(role, { ttl: '3s' })
      return { call: await callOf(althing), hasLostLease: () => lost.aborted }
    },
  }
}

/** A plain put costs its client about as much as the leader, so one client could not offer ten times the capacity. */
export async function pastCount({ raw }: Althing): Promise<Client['call']> {
  const { revision } = await raw.txn({ then: [{ op: 'put', key: 'k', value: Buffer.alloc(16) }] })
  for (let batch = 0; batch < 20; batch++)
    await raw.txn({
      then: Array.from({ length: 100 }, (_, key) => ({
        op: 'put',
        key: `k${batch}/${key}`,
        value: Buffer.alloc(16),
      })),
    })
  return () => raw.range({ key: 'k', end: 'l', countOnly: true, revision }, { timeoutMs })
}
