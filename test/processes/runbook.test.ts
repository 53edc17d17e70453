// The procedures of docs/operations/restores.md, with the real commands and servers.
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { Bank, type Urls } from '../engines/restore/bank.ts'
import { bucketPart, dump, newDatabase, restore } from '../engines/restore/incidents.ts'
import { KafkaServers } from '../engines/servers/kafka-servers.ts'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { s3Login, S3Server } from '../engines/servers/s3-server.ts'
import { Child, killAllChildren } from './support/child.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

let server: PostgresServer
let s3: S3Server
beforeAll(
  async () => void ([server, s3] = await Promise.all([PostgresServer.start(), S3Server.startMinio()])),
)
afterAll(() => Promise.all([server?.stop(), s3?.stop(), killAllChildren().then(removeScratchFolders)]))

async function althing({ store, home, log = '', blobs = '' }: Urls, args: string, code = 0): Promise<string> {
  const login = {
    AWS_ACCESS_KEY_ID: s3Login.user,
    AWS_SECRET_ACCESS_KEY: s3Login.password,
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  const env = {
    ...login,
    ALTHING_URL: store,
    ALTHING_HOMES: `east=${home}`,
    ALTHING_LOG_URL: log,
    ALTHING_BLOBS_URL: blobs,
  }
  const child = Child.command(args.split(' '), { env })
  const ended = await child.ending()
  const text = child.lines.join('\n') + child.errors
  expect(ended.code, text).toBe(code)
  return text
}

/** Makes the ledger's last payment, and audits all blocks. Returns a fencing token. */
async function pay(
  urls: Urls,
  ledger: number[],
  others: Record<string, number[]> = {},
  mayRepeat = false,
): Promise<number> {
  await using bank = await Bank.open(urls, { name: 'bank', mayRepeat })
  await bank.pay(...ledger.slice(-1))
  await bank.audit((block) => others[block] ?? ledger)
  expect([...bank.stops]).toEqual([])
  return await bank.token()
}

const databases = async () => ({ store: await newDatabase(server), home: await newDatabase(server) })

async function restoredBackup(urls: Urls): Promise<Urls> {
  const folder = join(scratchFolder('runbook'), 'monday')
  await althing(urls, `backup ${folder}`)
  const { store, home } = await databases()
  restore(store, readFileSync(join(folder, 'main.dump')))
  restore(store, dump(urls.store, '--table=public.*'))
  restore(home, readFileSync(join(folder, 'east.dump')))
  return { ...urls, store, home }
}

test('restore PostgreSQL beside the same Kafka and S3', async () => {
  const kafka = await KafkaServers.start()
  onTestFinished(() => kafka.stop())
  const urls = { ...(await databases()), log: kafka.url, blobs: s3.url('restore') }
  await pay(urls, [1])
  const restored = await restoredBackup(urls)
  const token = await pay(urls, [1, 2])
  for (const command of ['topics adopt', 'files adopt', 'files fsck']) await althing(restored, command)
  expect(await pay(restored, [1, 3], { groups: [1, 2, 3], streams: [1, 2, 2, 3] }, true)).toBeGreaterThan(
    token,
  )
  await pay(restored, [1, 3, 4], { groups: [1, 2, 3, 4], streams: [1, 2, 2, 3, 4] })
  expect(await althing(urls, 'files collect', 1)).toContain('althing files adopt')
})

test('clone production to staging', async () => {
  const bucket = bucketPart(s3, 'clone')
  const urls = { ...(await databases()), blobs: bucket.url }
  await pay(urls, [1])
  const staging = { ...(await restoredBackup(urls)), blobs: await (await bucket.prepare('dump'))() }
  await pay(urls, [1, 2])
  await pay(staging, [1, 3])
  const mistaken = { ...urls, store: staging.store }
  expect(await althing(mistaken, 'doctor --json', 1)).toContain('belongs to another copy')
  expect(await althing(mistaken, 'files collect', 1)).toContain('belongs to another copy')
  await pay(urls, [1, 2, 4])
})

test('upgrade PostgreSQL to a later major version', async () => {
  const old = await PostgresServer.start()
  onTestFinished(() => old.stop())
  const urls = { store: old.url, home: await newDatabase(server), blobs: s3.url('upgrade') }
  const token = await pay(urls, [1])
  const before = await old.query('show server_version')
  const upgraded = await old.upgrade(resolve('.cache/postgresql/bin'))
  onTestFinished(() => upgraded.stop())
  expect(await upgraded.query('show server_version')).not.toEqual(before)
  expect(await pay({ ...urls, store: upgraded.url }, [1, 2])).toBeGreaterThan(token)
})

test('recover a lost home, with a dump and without', async () => {
  const urls = await databases()
  await pay(urls, [1])
  const saved = dump(urls.home)
  await pay(urls, [1, 2])
  const restored = { ...urls, home: restore(await newDatabase(server), saved) }
  expect(await althing(restored, 'doctor --json', 1)).toContain('althing actors adopt-homes accounts')
  await althing(restored, 'actors adopt-homes accounts')
  await pay(restored, [1, 2, 3], { actors: [1, 3] })
  const empty = { ...urls, home: await newDatabase(server) }
  expect(await althing(empty, 'actors adopt-homes accounts', 1)).toContain('--force')
  await althing(empty, 'actors adopt-homes accounts --force')
  await pay(empty, [1, 2, 3, 4], { actors: [4] })
  await althing(empty, 'actors add-home accounts main')
  await althing(empty, 'doctor')
})

test('a backup of the wrong database warns, and doctor fails for a dropped home', async () => {
  const [urls, folder] = [await databases(), scratchFolder('runbook')]
  expect(await althing(urls, `backup ${folder}/empty`)).toContain('looks unused')
  await pay(urls, [1])
  expect(await althing(urls, `backup ${folder}/full`)).not.toContain('looks unused')
  expect(await althing(urls, `backup verify ${folder}/full`, 2)).toContain('into an empty database')
  const home = Object.assign(new URL(urls.home), { pathname: '/dropped' }).href
  expect(await althing({ ...urls, home }, 'doctor --json', 1)).toContain('cannot be used')
})
