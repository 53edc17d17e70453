// The renewal thread makes its own connections to PostgreSQL, so these tests need the built package.
import { chownSync, readFileSync, writeFileSync } from 'node:fs'
import { Althing } from 'althing'
import { openPostgresStore } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { hasOpenssl, TestAuthority } from '../../src/world/certificates.test-support.ts'
import { PostgresServer, postgresUnavailable, runAs } from '../engines/servers/postgres-server.ts'
import { temporaryFolder } from '../engines/servers/server-process.ts'
import { slack } from '../engines/slack.ts'

const ttlMs = 5_000 * slack

/** The role `app` must show a certificate. */
async function startWithCertificates() {
  const folder = temporaryFolder('certificates')
  onTestFinished(folder.remove)
  const authority = new TestAuthority(folder.path)
  const [ofServer, ofClient] = [authority.issue('server'), authority.issue('app')]
  const { uid = -1, gid = -1 } = runAs(folder.path)
  chownSync(ofServer.keyFile, uid, gid)
  writeFileSync(
    `${folder.path}/hba`,
    'host all postgres 127.0.0.1/32 trust\nhostssl all app 127.0.0.1/32 cert\n',
  )
  const server = await PostgresServer.start({
    ssl: 'on',
    ssl_cert_file: ofServer.certFile,
    ssl_key_file: ofServer.keyFile,
    ssl_ca_file: authority.caFile,
    hba_file: `${folder.path}/hba`,
  })
  onTestFinished(() => server.stop())
  await server.query('create role app login superuser')
  const [ca, cert, key] = [authority.caFile, ofClient.certFile, ofClient.keyFile].map((file) =>
    readFileSync(file),
  )
  return { connectionString: `postgres://app@${server.address}/postgres`, ssl: { ca, cert, key } }
}

test.skipIf(postgresUnavailable() !== undefined || !hasOpenssl)(
  'locks outlast a blocked event loop with a client certificate in config.ssl or pg.defaults',
  async () => {
    const { connectionString, ssl } = await startWithCertificates()
    const world = createNodeWorld({ dataFolder: '.' })
    await using byConfig = new Althing(
      await openPostgresStore(world, { config: { connectionString, ssl } }),
      world,
    )
    pg.defaults.ssl = ssl
    onTestFinished(() => void (pg.defaults.ssl = false))
    await using byDefaults = new Althing(await openPostgresStore(world, { url: connectionString }), world)
    const held = await Promise.all(
      [byConfig, byDefaults].map(({ locks }, i) => locks.acquire(`lock${i}`, { ttl: ttlMs })),
    )
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ttlMs)
    expect(held.map(({ isHeld }) => isHeld)).toEqual([true, true])
  },
)
