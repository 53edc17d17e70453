import { open } from 'althing'
import { openPostgresStore } from 'althing/engines'
import { follow, type Probe } from './probe.ts'

const url = process.env['ALTHING_URL'] ?? ''

/** Blocks that talk only to the engine. */
export const engineProbes = {
  async watch({ althing: { store }, self, peer, passed }) {
    follow(store.watch(`/rounds/${peer}`), (change) => change.type === 'put' && passed(change.item.value))
    return (round) => store.put(`/rounds/${self}`, round)
  },

  /** This client has no watch or lease, and each call gives up before a connection counts as silent. */
  async shortTimeout({ passed }) {
    const { store } = await open(url)
    return (round) => store.get('/rounds/none', { timeoutMs: 300 }).then(() => passed(round))
  },

  async lock({ althing: { locks, store }, passed }) {
    return (round) =>
      locks
        .with('shared', ({ fence }) => store.put('/rounds/locked', round, { fence }))
        .then(() => passed(round))
  },

  async queue({ althing: { queues }, self, peer, passed }) {
    queues.open(self).process((job) => passed(job.data), { concurrency: 8 })
    const outgoing = queues.open(peer)
    return (round) => outgoing.add(round)
  },

  async bus({ althing: { bus }, self, peer, passed }) {
    await bus.subscribe(self, (message) => passed(message.data))
    return (round) => bus.publish(peer, round)
  },

  async cache({ althing, self, peer, passed }) {
    const cache = althing.caches.open('rounds', { ttl: '1d' })
    return (round) => Promise.all([cache.set(self, round), cache.get(peer).then(passed)])
  },

  async topic({ althing: { topics }, self, peer, passed }) {
    const [incoming, outgoing] = [topics.open(self, { partitions: 2 }), topics.open(peer, { partitions: 2 })]
    follow(incoming.consume('probe'), (message) => passed(message.data))
    return (round) => outgoing.publish(round)
  },

  async files({ althing: { files }, self, peer, passed }) {
    return async (round) => {
      await files.write(`/${self}`, String(round).padEnd(70_000))
      passed(await files.readText(`/${peer}`))
    }
  },

  /** The application's own pool, set up as the manual says. */
  async ownPool({ althing, self, peer, passed }) {
    const { default: pg } = await import('pg')
    const pool = new pg.Pool({ connectionString: url, connectionTimeoutMillis: 5_000 })
    const { broadcast } = await openPostgresStore(althing.world, { pool, schema: 'own' })
    await broadcast?.listen((message) => passed(Buffer.from(message).toString().split(`${peer} `)[1]))
    return async (round) => broadcast?.send(Buffer.from(`${self} ${round}`))
  },
} satisfies Record<string, Probe>
