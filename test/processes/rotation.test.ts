// The runbook's "Rotate a password", on a PostgreSQL that checks passwords.
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Althing, open } from 'althing'
import { openPostgresStore } from 'althing/engines'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { PostgresServer, postgresUnavailable, query } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { Child } from './support/child.ts'
import { world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(removeScratchFolders)
const patiently = { timeout: 90_000, interval: 250 }

describe.skipIf(postgresUnavailable())('on PostgreSQL', () => {
  let server: PostgresServer
  const at = (database: string, login = 'postgres', address = server.address) =>
    `postgres://${login}@${address}/${database}`
  const accountsOf = ({ actors }: Althing, seen: number[] = []) =>
    actors.open('accounts', {
      partitions: 2,
      state: { balance: 0 },
      methods: {
        add(self, n: number) {
          seen.push(n)
          self.set('balance', self.state.balance + n)
          return self.state.balance
        },
      },
    })

  beforeAll(async () => {
    server = await PostgresServer.start()
    const [row] = await server.query('show hba_file')
    writeFileSync(
      String(row?.['hba_file']),
      'host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n',
    )
    await server.query("create role app login password 'old'; select pg_reload_conf()")
  })
  afterAll(() => server.stop())

  test('an idle host takes new passwords for its store and its home', async () => {
    for (const name of ['main', 'east']) await server.query(`create database ${name} owner app`)
    const file = join(scratchFolder('rotation'), 'homes')
    vi.stubEnv('ALTHING_HOMES_FILE', file)
    onTestFinished(() => void vi.unstubAllEnvs())
    let password = 'old'
    writeFileSync(file, `east=${at('east', 'app:old')}`)
    const config = {
      host: '127.0.0.1',
      port: Number(new URL(server.url).port),
      user: 'app',
      database: 'main',
      password: () => password,
    }
    await using host = new Althing(await openPostgresStore(world, { config }), world)
    const seen: number[] = []
    const accounts = accountsOf(host, seen)
    await accounts.host()
    await accounts.setHomes(['east'])
    await accounts.call('ada', 'add', 100)

    await server.query("alter role app password 'new'")
    password = 'new'
    writeFileSync(file, `east=${at('east', 'app:new')}`)
    await server.query("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'")
    await expect(query(at('east', 'app:old'), 'select')).rejects.toThrow('password')

    await using caller = await open(at('main', 'app:new'), { timeout: '1m' })
    await accountsOf(caller).tell('ada', 'add', 10)
    await expect.poll(() => seen, patiently).toContain(10)
    expect(await accounts.call('ada', 'add', 1)).toBe(111)
  })

  test('doctor fails while a host is cut off from a home, until its address is right', {
    tags: 'long',
  }, async () => {
    for (const name of ['first', 'west', 'other']) await server.query(`create database ${name}`)
    const proxy = await TcpProxy.start(server.address)
    let url = at('west', 'postgres', proxy.address)
    await using host = await open(at('first'), { homes: () => url })
    const accounts = accountsOf(host)
    await accounts.host()
    await accounts.setHomes(['west'])
    await accounts.call('ada', 'add', 100)
    const doctor = async () => {
      const child = Child.command(['doctor', '--url', at('first')], {
        env: { ALTHING_HOMES: `west=${at('west')}` },
      })
      return `${(await child.ending()).code} ${child.lines.join('\n')}`
    }
    const expectDoctor = (text: RegExp) =>
      expect.poll(doctor, { ...patiently, interval: 5_000 }).toMatch(text)
    await proxy.close()
    await expectDoctor(/^1 PROBLEM +cannot use the home 'west'/)
    url = at('other')
    await expectDoctor(/without this home's data/)
    url = at('west')
    await expectDoctor(/^0 /)
    expect(await accounts.call('ada', 'add', 1)).toBe(101)
  })
})

test('a running process takes a new master key from its file', async () => {
  const file = join(scratchFolder('rotation'), 'keys')
  const [old, next] = ['old', 'next'].map((id) => `${id}:${randomBytes(32).toString('base64')}\n`)
  writeFileSync(file, `${old}`)
  await using althing = await open('memory:', { configKeys: file })
  const stored = async () => {
    await althing.config.change(
      'shop',
      {
        set: { password: randomBytes(4).toString('hex') },
        secret: ['password'],
      },
      { author: 'ada' },
    )
    const { kvs } = await althing.raw.range({ key: '/', end: null })
    return kvs.map(({ value }) => Buffer.from(value).toString()).join()
  }
  expect(await stored()).toContain('"key":"old"')
  writeFileSync(file, `${next}${old}`)
  await expect.poll(stored, patiently).toContain('"key":"next"')
})
