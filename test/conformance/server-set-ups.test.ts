import { copyFileSync } from 'node:fs'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { describe, expect, onTestFinished, test } from 'vitest'
import { runCommand } from '../../src/programs/command/command-run.test-support.ts'
import { open } from '../../src/blocks/althing.ts'
import { examineServer } from '../../src/programs/diagnosis/examine-server.ts'
import { examineStore } from '../../src/programs/diagnosis/examine-store.ts'
import { hasOpenssl, TestAuthority } from '../../src/world/certificates.test-support.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { EtcdServers, etcdUnavailable, quickElections } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { temporaryFolder } from '../engines/servers/server-process.ts'
import { waitTimeoutMs } from '../levels/level.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

async function doctor(url: string): Promise<string> {
  await using althing = await open(url, { world })
  return JSON.stringify(await examineServer(url, world, () => examineStore(althing.raw, world)))
}

function certificates() {
  const folder = temporaryFolder('certificates')
  onTestFinished(folder.remove)
  const authority = new TestAuthority(folder.path)
  const { caFile } = authority
  return {
    server: { caFile, ...authority.issue('server') },
    client: { caFile, ...authority.issue('client') },
  }
}

describe.skipIf((etcdUnavailable() ?? natsUnavailable()) !== undefined)('etcd and NATS', () => {
  test('a stream in memory is not durable, whatever the URL says, and the doctor names the settings', async () => {
    const servers = await NatsServers.start({ members: 1 })
    onTestFinished(() => servers.stop())
    const url = `nats://${servers.addresses[0]}`
    const connection = await connect({ servers: url })
    const { streams } = await jetstreamManager(connection)
    await streams.add({
      name: 'ALTHING_ram',
      subjects: ['althing.ram.log'],
      storage: 'memory',
      discard: 'new',
    })
    await connection.close()
    expect(await doctor(`${url}/ram?sync=always`)).toMatch(/file storage.*refuse to start[^".]* lock/)
    expect(await doctor(url)).toMatch(
      /sync_interval.*does not guarantee[^"]*'fencing'[^"]*refuse to start[^".]* lock/,
    )
    expect((await runCommand(['doctor', '--json', '--url', url])).out).not.toContain('"subject":"lock"')
    const report = await doctor(`${url}?sync=always`)
    expect(report).toMatch(/safe on this engine[^"]* lock[^"]* topic/)
    expect(report).not.toMatch(/safe on this engine[^"]* (files|shards)/)
    expect(report).toContain('only with separate blob storage (the `blobs` option): files')
  })

  test('the doctor notices members of etcd that the URL leaves out', { tags: 'long' }, async () => {
    const servers = await EtcdServers.start({ members: 3, flags: quickElections })
    onTestFinished(() => servers.stop())
    expect(await doctor(`etcd://${servers.addresses[0]}`)).toContain('1 of 3 members')
    expect(await doctor(`etcd://${servers.addresses.join()}`)).not.toContain('of 3 members')
  })

  test.runIf(hasOpenssl).each(['etcd', 'nats'])(
    '%s reconnects with rotated certificates',
    { tags: 'long' },
    async (name) => {
      const [used, next] = [certificates(), certificates()]
      const servers = await (name === 'etcd' ? EtcdServers : NatsServers).start({
        members: 1,
        tls: used.server,
      })
      onTestFinished(() => servers.stop())
      const [address] = servers instanceof EtcdServers ? servers.securedAddresses : servers.addresses
      await using althing = await open(`${name}://${address}`, {
        world,
        tls: used.client,
        timeout: waitTimeoutMs,
        accept: ['durable'],
      })
      await althing.store.put('a', 1)
      await servers.kill(0)
      for (const side of ['server', 'client'] as const)
        for (const file of ['caFile', 'certFile', 'keyFile'] as const)
          copyFileSync(next[side][file], used[side][file])
      await (servers instanceof EtcdServers ? servers.restart(0) : servers.restart(0, used.server))
      expect((await althing.store.get('a'))?.value).toBe(1)
    },
  )
})
