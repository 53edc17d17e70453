import { lookup, Resolver } from 'node:dns/promises'
import { writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { open, openBlobs } from 'althing'
import { createFlags, ZooKeeperSession } from '../../engines/servers/zookeeper-session.ts'
import { appLogin } from '../secured-cluster.ts'
import { startCommand } from './http-probes.ts'
import { fetchText, follow, type Probe } from './probe.ts'

const nodes = process.env['ALTHING_URL']?.match(/node\d+/g) ?? []

/** The other APIs of a cluster. */
export const endpointProbes = {
  /** Every node must have the write in its own replica. A quorum would hide a node whose links stay dead. */
  async replicas({ althing, self, passed }) {
    const headers = { authorization: `Bearer ${process.env['ALTHING_TOKEN']}` }
    const readAt = async (node: string): Promise<number> => {
      const url = `http://${node}:7500/api/v1/kv/%2Freplicas%2F${self}?consistency=serializable`
      return Number((JSON.parse(await fetchText(url, { headers })) as { value: unknown }).value)
    }
    return async (round) => {
      await althing.store.put(`/replicas/${self}`, round)
      passed(Math.min(...(await Promise.all(nodes.map(readAt)))))
    }
  },

  async dns({ althing, self, peer, passed }) {
    const registered = new Set<number>()
    return async (round) => {
      if (!registered.has(round))
        await althing.discovery.register({ service: `${self}-r${round}`, address: `${self}:80` })
      registered.add(round)
      const resolver = new Resolver({ timeout: 1_000, tries: 1 })
      resolver.setServers([`${(await lookup('node1')).address}:8600`])
      if ((await resolver.resolveSrv(`_${peer}-r${round}._tcp.service.althing`)).length > 0) passed(round)
    }
  },

  async etcdApi({ self, peer, passed }) {
    const { store } = await open(`etcd://${nodes.map((node) => `${node}:2379`).join()}`, appLogin)
    follow(store.watch(`/etcd/${peer}`), (change) => change.type === 'put' && passed(change.item.value))
    return (round) => store.put(`/etcd/${self}`, round)
  },

  async zooKeeperApi({ althing: { world }, self, passed }) {
    const digest = `${appLogin.user}:${appLogin.password}`
    let session: ZooKeeperSession | undefined
    return async (round) => {
      const used =
        session ??
        (await ZooKeeperSession.open({ world, address: 'node1:2181', digest, sessionTimeoutMs: 6_000 }))
      session = undefined
      await used.delete(await used.create(`/${self}-`, '', createFlags.sequential))
      session = used
      passed(round)
    }
  },

  async s3Api({ althing: { files }, self, peer, passed }) {
    await files.mkdir(`/bucket-${self}`, { parents: true })
    writeFileSync(`${self}.keys`, `${appLogin.user} ${appLogin.password} ${process.env['ALTHING_TOKEN']}`)
    startCommand(`s3 --keys ${self}.keys --listen 0.0.0.0:7482 --insecure`)
    let blobs: Awaited<ReturnType<typeof openBlobs>> | undefined
    return async (round) => {
      blobs ??= await openBlobs(`s3://bucket-${self}?endpoint=http://${peer}:7482`, appLogin)
      await blobs.put('round', Buffer.from(String(round)), { timeoutMs: 5_000 })
      passed(await text((await blobs.get('round', { timeoutMs: 5_000 })).body))
    }
  },
} satisfies Record<string, Probe>
