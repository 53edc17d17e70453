import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { open } from 'althing'
import { createNodeWorld } from 'althing/world'
import { describe, expect, onTestFinished, test } from 'vitest'
import { plugin as checkServer } from '../../src/engines/postgres/postgres-checks.ts'
import { asApplication, type Profile, profiles, startHosted } from '../engines/servers/hosted-postgres.ts'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'

const world = createNodeWorld({ dataFolder: '.' })
const doctor = async (url: string) => JSON.stringify(await checkServer(url, world))
const opened = (url: string) => open(url, { timeout: '2m' })

async function start(profile: Profile) {
  const hosted = await startHosted(profile)
  onTestFinished(hosted.stop)
  return { ...hosted, restart: () => hosted.server.kill().then(() => hosted.server.restart()) }
}

async function tokenAt(url: string): Promise<number> {
  await using althing = await opened(url)
  return await althing.locks.with('invoice', ({ token }) => token)
}

describe.skipIf(postgresUnavailable() !== undefined)('hosted PostgreSQL', () => {
  test("Neon's storage counts as durable only while commits wait for it", async () => {
    const { server, url } = await start(profiles.Neon)
    await tokenAt(url)
    expect(await doctor(url)).toContain("Neon's storage")
    expect(await doctor(url)).not.toContain('advice')
    await server.query('revoke select on pg_stat_replication from public')
    expect(await doctor(url)).toMatch(/could not check for standbys[^}]*"isAdvisory":true/)
    await server.set('synchronous_standby_names', '')
    await expect(tokenAt(url)).rejects.toMatchObject({ code: 'missing-guarantee' })
  })

  test('tokens rise through restarts and a restored snapshot', {
    tags: 'long',
  }, async () => {
    const { server, url, restart } = await start(profiles.Aurora)
    await tokenAt(url)
    expect(await doctor(url)).not.toContain('advice')
    const copy = await server.snapshot()
    onTestFinished(() => copy.stop())
    await restart()
    await tokenAt(url)
    const [lost, restored] = [await tokenAt(url), await tokenAt(asApplication(copy.url))]
    expect(restored).toBeGreaterThan(lost)
    expect((await tokenAt(url)) - lost).toBeLessThan(100)

    const sample =
      '{"run": {"start": 1, "revision": 1000000000000, "at": "2020-01-01T00:00:00+00:00"}, "extended": {"at": "2020-01-01T00:00:00+00:00", "timeline": 0}}'
    await server.query(`update althing.sessions set reply = reply || '${sample}' where used_at = 'infinity'`)
    expect(await tokenAt(url)).toBeGreaterThan(1e13)
  })

  test('restarts extend a renewed lease each time, and a dead one only once', async () => {
    const { server, url, restart } = await start({ settings: { wal_writer_delay: '10s' } })
    await using first = await opened(url)
    for (let i = 0; i < 2; i++) await first.raw.grantLease({ ttlMs: 3_600_000 })
    await first.close()
    const afterRestart = () => restart().then(() => tokenAt(url))
    const ends = () =>
      server.query('select expires_at::text from althing.leases where ttl_ms = 3600000 order by id')
    await afterRestart()
    await server.query(`select althing.keep_alive(array[max(id)]) from althing.leases where ttl_ms = 3600000`)
    const before = await ends()
    await afterRestart()
    const isExtended = (await ends()).map(
      (row, i) => String(row['expires_at']) > String(before[i]?.['expires_at']),
    )
    expect(isExtended).toEqual([false, true])

    // A script's first call finds no key of an expired lease.
    await using holder = await opened(url)
    const { lease } = await holder.raw.grantLease({ ttlMs: 3_600_000 })
    await holder.raw.txn({ then: [{ op: 'put', key: 'held', value: new Uint8Array(), lease }] })
    await holder.close()
    await server.query(`update althing.leases set expires_at = now() - interval '1 s'`)
    await using script = await opened(url)
    expect((await script.raw.range({ key: 'held' })).count).toBe(0)
  })

  test('a list of hosts passes over one that hangs up after the login', async () => {
    const { server, url } = await start({})
    const dying = createServer((client) => {
      const backend = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {})
      backend
        .pipe(client)
        .on('error', () => {})
        .on('close', () => backend.destroy())
      client.once('data', (login: Buffer) =>
        backend.write(login, () => client.once('data', () => client.destroy())),
      )
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void dying.close())
    await once(dying, 'listening')
    const hosts = `127.0.0.1:${(dying.address() as AddressInfo).port},${server.address}`
    expect(await tokenAt(url.replace(server.address, hosts))).toBeGreaterThan(0)
  })
})
