import * as current from 'althing'
import { migratePostgres } from 'althing/engines'
import { describe, expect, test } from 'vitest'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { importOf03 } from './last-release.test-support.ts'
import {
  connect,
  dataOf,
  numberOf,
  paid,
  server,
  session,
  types,
  useServer,
} from './shared-postgres.test-support.ts'

describe.skipIf(postgresUnavailable() !== undefined)("an administrator's changes to PostgreSQL", () => {
  useServer()

  test('migratePostgres can wait for a dump, and fails if that lasts too long', async ({ skip }) => {
    const { world } = await connect('dumped', await importOf03({ skip }))
    const options = { url: server.url, schema: 'dumped' }
    const dump = await session('begin; lock dumped.meta in access share mode')
    await migratePostgres(world, options)
    await expect(migratePostgres(world, options, 0)).rejects.toMatchObject({ code: 'timeout' })
    const logger = Object.create(world.logger, { log: { value: () => void dump.query('rollback') } })
    await migratePostgres({ ...world, logger }, options, '10m')
    expect(await numberOf('select dumped.flushed_revision()')).toBeGreaterThanOrEqual(0)
  })

  test('queues and topics stay apart when sequences start again, as after logical replication', async () => {
    const { queues, topics } = await connect('moved')
    const transaction = await session('select')
    const fill = async (name: string) => {
      const [queue, topic] = [queues.open(name), topics.topic(name, { partitions: 1 })]
      await Promise.all([queue.add(`${name} 1`), topic.publish(`${name} 1`)])
      await transaction.query('begin')
      for (const data of [`${name} 2`, `${name} 3`]) {
        await queue.add(data, { transaction })
        await topic.publish(data, { transaction })
        await transaction.query(
          `select setval(oid, 1, false) from pg_class where relkind = 'S' and relnamespace = 'moved'::regnamespace`,
        )
      }
      await transaction.query('commit')
    }
    await fill('old')
    await fill('new')
    for (const name of ['new', 'old']) {
      const expected = [1, 2, 3].map((number) => `${name} ${number}`)
      const ran: unknown[] = []
      queues.open(name).process(({ data }) => void ran.push(data))
      await expect.poll(() => ran).toEqual(expected)
      await expect
        .poll(() => dataOf(topics.topic(name).read({ from: 'start', until: 'end' })))
        .toEqual(expected)
      await topics.topic(name).remove()
    }
  })

  test('a renamed schema is refused until it has its name again', async () => {
    await (await connect('tenant')).close()
    await server.query('alter schema tenant rename to archived')
    await expect(connect('archived')).rejects.toThrow('was created as tenant')
    await server.query('alter schema archived rename to tenant')
    await (await connect('tenant')).store.put('a', 1)
  })

  test('views and functions follow the tables to a new owner', async () => {
    await server.query(`create role giver login password 'x'; create role heir login password 'x';
      create schema given authorization giver; alter role giver set quote_all_identifiers = on; alter role heir set array_nulls = off`)
    const use = async (username: string) => {
      const url = Object.assign(new URL(server.url), { username, password: 'x', search: 'schema=given' })
      await using althing = await current.open(url.href, { timeout: '2m' })
      await althing.locks.with('l', ({ fence }) => althing.store.put('a', 1, { fence }))
      await Promise.all([althing.queues.open(username).add(1), althing.topics.topic(username).publish(1)])
    }
    await use('giver')
    await server.query(`do $$ declare t text; begin alter schema given owner to heir;
      for t in select tablename from pg_tables where schemaname = 'given' loop execute format('alter table given.%I owner to heir', t); end loop; end $$`)
    await expect(use('heir')).rejects.toThrow('have a new owner')
    await connect('given')
    await use('heir')
  })

  test.each([
    ['imported', 'set local session_replication_role = replica', ''],
    ['switched', '', 'set local role pg_monitor'],
  ])('a commit appends events and checks its job: %s', async (schema, before, after) => {
    const { topics, queues } = await connect(schema)
    const transaction = await session(`begin; ${before}`)
    const events = topics.events('e', { types })
    await events.append('a', paid(1), { expectedVersion: 0 })
    await events.append('a', paid(2), { expectedVersion: 1, transaction })
    await transaction.query(`${after}; commit`)
    expect(await dataOf(events.read('a'))).toEqual([1, 2])
    const queue = queues.open<boolean>('q')
    const ends: unknown[] = []
    queue.process(async (job) => {
      const own = await session(`begin; ${before}`)
      await job.complete(own)
      if (job.data) await queue.cancel(job.id)
      ends.push(
        await own.query(`${after}; commit`).then(
          () => 'committed',
          ({ code }) => code,
        ),
      )
    })
    for (const isCancelled of [false, true]) await queue.add(isCancelled)
    await expect.poll(() => ends).toEqual(['committed', 'AL001'])
  })
})
