import { openReplicatedCache } from 'althing/cache'
import type { MapReduceJob } from 'althing/compute'
import { openElector } from 'althing/coordination'
import { Membership, openDatagramTransport } from 'althing/membership'
import { createNodeWorld } from 'althing/world'
import type { Probe, Site } from './probe.ts'

const secret = 'shared by both applications'

async function joinPeer({ althing: { world }, self, peer }: Site, port: number): Promise<Membership> {
  const transport = await openDatagramTransport(world, { listen: `${self}:${port}`, secret })
  const members = new Membership({ world, transport }, { id: self })
  await members.join([`${peer}:${port}`], { timeout: '60s' })
  return members
}

/** The candidate changes after each fault, so a remembered leader does not pass. */
function election(algorithm: 'bully' | 'ring' | 'raft', port: number): Probe {
  return async ({ self, peer, passed }) => {
    const names = [self, peer].toSorted()
    const members = names.map((name, i) => ({ id: i + 1, address: `${name}:${port}` }))
    const id = names.indexOf(self) + 1
    const world = createNodeWorld({ dataFolder: self, tls: { secret } })
    const elector = await openElector({ algorithm, world, election: 'probe', id, members, folder: algorithm })
    let term: Awaited<ReturnType<typeof elector.campaign>> | undefined
    return async (round) => {
      const candidate = 1 + (Math.floor(round / 2) % 2)
      if (candidate !== id) await term?.resign()
      else if (term?.isLeader !== true) term = await elector.campaign({ signal: AbortSignal.timeout(10_000) })
      if (elector.leader?.node === String(candidate)) passed(round)
    }
  }
}

/** Blocks whose processes connect to each other. Actors and compute workers find their own addresses. */
export const peerProbes = {
  async actors({ althing, self, peer, passed }) {
    const actors = althing.actors.open('probe', {
      partitions: 8,
      state: { round: 0 },
      methods: {
        visit(actor, round: number) {
          actor.set('round', round)
          return self
        },
      },
    })
    await actors.host()
    return async (round) => {
      const hosts = await Promise.all(
        Array.from({ length: 16 }, (_, id) => actors.call(`${id}`, 'visit', round)),
      )
      if (hosts.includes(peer)) passed(round)
    }
  },

  /** Only the peer has the job, so it must fetch the input from here, and serve the result. */
  async mapReduce({ althing: { compute }, self, peer, passed }) {
    const echo: MapReduceJob<number, string, number> = { map: (round, emit) => emit(self, round) }
    await compute.work({ tasks: { [self]: echo }, cpu: 4 })
    return async (round) => {
      const result = await compute.mapReduce(peer, { input: [round] })
      try {
        passed(Object.fromEntries(await result.toArray())[peer])
      } finally {
        await result.close()
      }
    }
  },

  async membership(site) {
    const members = await joinPeer(site, 7946)
    return async (round) => {
      if (members.self.tags['round'] !== String(round)) members.setTags({ round: String(round) })
      site.passed(members.live().find(({ id }) => id === site.peer)?.tags['round'])
    }
  },

  async replicatedCache(site) {
    const { althing, self, peer, passed } = site
    const cache = await openReplicatedCache<number>(
      { world: althing.world, members: await joinPeer(site, 7947) },
      { name: 'rounds', listen: `${self}:0`, secret },
    )
    return async (round) => {
      cache.set(self, round)
      passed(cache.get(peer))
    }
  },

  bully: election('bully', 7601),
  ring: election('ring', 7602),
  raft: election('raft', 7603),
} satisfies Record<string, Probe>
