import { expect, onTestFinished, test, vi } from 'vitest'
import { testWorkflow } from '../../../programs/testing/workflows/test-workflow.ts'
import { open } from '../../althing.ts'
import { bankWork } from '../sim/bank.ts'
import { expectContract } from '../commit/participant-contract.test-support.ts'
import { reject, retryAfter } from '../index.ts'
import type { World } from '../../../core/contracts/world.ts'
import { SqlTable } from '../../workflows/sql/sql-table.ts'
import { OutboxOwners } from './outbox-owners.ts'
import { type OutboxMessage, type OutboxSink, Relay } from './relay.ts'
import type { SqlDatabase } from '../../workflows/sql/sql-database.ts'

export async function opened() {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  return althing
}

/** Accounts as the sums of rows. */
export async function booksIn<Connection>(database: SqlDatabase<Connection>) {
  await database.transaction((connection) =>
    database.query(
      connection,
      'create table if not exists books (account varchar(99), balance integer, pending integer)',
    ),
  )
  return {
    add: (connection: Connection, account: string, { balance = 0, pending = 0 }) =>
      database.query(connection, 'insert into books values (?, ?, ?)', [account, balance, pending]),
    read: async (account: string) => {
      const sql = 'select sum(balance) as balance, sum(pending) as pending from books where account = ?'
      const [row] = (
        await database.transaction((connection) =>
          database.query<Record<string, unknown>>(connection, sql, [account]),
        )
      ).rows
      return { balance: Number(row?.['balance']), pending: Number(row?.['pending']) }
    },
  }
}

/** The relay of the outbox `partner`, with a clock that the test can move and a role that it can take away. */
async function relayOn<Connection>(
  database: SqlDatabase<Connection>,
  table: string,
  send: OutboxSink['send'],
) {
  const { transactions, raw: store, world: real } = await opened()
  const state = { skippedMs: 0, isHeld: true, warnings: [] as string[] }
  const longTimers = new Set<() => void>()
  const world: World = {
    ...real,
    logger: { log: (level, message) => void (level === 'warn' && state.warnings.push(message)) },
    clock: {
      wallMs: () => real.clock.wallMs(),
      monotonicMs: () => real.clock.monotonicMs() + state.skippedMs,
    },
    timers: {
      immediate: (callback) => real.timers.immediate(callback),
      after(delayMs, callback) {
        if (delayMs < 30_000) return real.timers.after(delayMs, callback)
        longTimers.add(callback)
        return { cancel: () => void longTimers.delete(callback) }
      },
    },
  }
  const parts = { store, table: new SqlTable(world, database, table), sink: { send } }
  const relay = new Relay({ ...parts, owners: new OutboxOwners(store, world, 'partner') }, { every: 10 })
  const ended = new AbortController()
  return {
    state,
    async add(name: string, ...all: string[]) {
      const outbox = await transactions.outbox(name, database, { table })
      await database.transaction(async (connection) => {
        for (const data of all) await outbox.add(connection, { topic: 't', key: data[0], data })
      })
      return outbox
    },
    run() {
      const running = relay.run(ended.signal, () => state.isHeld)
      onTestFinished(() => (ended.abort(), running))
      return running
    },
    skipMinutes() {
      state.skippedMs += 600_000
      for (const callback of [...longTimers]) callback()
    },
  }
}

/** What holds on PostgreSQL, MySQL and SQLite alike. */
export function testSql<Connection>(databaseOf: () => SqlDatabase<Connection>) {
  test('a participant bears repeated, late and racing calls', async () => {
    const [{ transactions }, database] = [await opened(), databaseOf()]
    const { add, read } = await booksIn(database)
    const make = () => transactions.sqlParticipant(database, bankWork(add))
    const [party] = await Promise.all([make(), make(), make()])
    await expectContract(party, read)
    await party.prepare({ id: 'open', attempt: 1 }, { account: 'open', amount: 1 })
    expect(await party.undecided?.()).toEqual([{ id: 'open', attempt: 1 }])
  })

  test('a step that violates a key is not retried', () =>
    testWorkflow(async ({ althing }) => {
      const database = databaseOf()
      await database.transaction((db) => database.query(db, 'create table slots (id integer primary key)'))
      const reserve = vi.fn(
        async (db: Connection) => void (await database.query(db, 'insert into slots values (1)')),
      )
      const flow = althing.workflows.open('book', (workflow) =>
        workflow.transaction('reserve', database, reserve, { attempts: 2 }),
      )
      await flow.run(null)
      await expect(flow.run(null)).rejects.toMatchObject({ code: 'failed' })
      expect(reserve).toHaveBeenCalledTimes(2)
    }))

  test('a step that has failed past the point of no return is retried, and commits once', () =>
    testWorkflow(async ({ althing, sleep }) => {
      const database = databaseOf()
      const { add, read } = await booksIn(database)
      let failures = 2
      const book = async (db: Connection) => {
        await add(db, 'final', { balance: 1 })
        if (failures-- > 0) throw new Error('down')
      }
      const flow = althing.workflows.open('final', async (workflow) => {
        await workflow.pointOfNoReturn()
        await workflow.transaction('book', database, book, { attempts: 1 })
      })
      const { id } = await flow.start(null)
      await sleep('1m')
      expect([(await flow.status(id)).state, (await read('final')).balance]).toEqual(['completed', 1])
    }))

  test('a dropped table comes back', async () => {
    const database = databaseOf()
    const inbox = await (await opened()).transactions.inbox(database, { table: 'dropped' })
    for (const id of ['before the first use', 'later']) {
      await database.transaction((connection) => database.query(connection, 'drop table dropped'))
      expect([await inbox.once(id, () => {}), await inbox.once(id, () => {})]).toEqual([true, false])
    }
  })

  test('a step of a saga and its compensation take effect once, wherever the worker crashes', async () => {
    const database = databaseOf()
    const { add, read } = await booksIn(database)
    let runs = 0
    await testWorkflow(
      async ({ althing }) => {
        const account = `saga ${++runs}`
        const book = (balance: number) => (db: Connection) =>
          add(db, account, { balance }).then(() => balance)
        const pay = althing.workflows.open('pay', async (saga) => {
          const paid = await saga.transaction('pay', database, book(100))
          await saga.transaction('tip', database, book(10), { compensate: (db, tip) => book(-tip + 1)(db) })
          const refused = (db: Connection) =>
            book(1_000)(db).then(() => Promise.reject(reject(`after ${paid}`)))
          await saga.transaction('refused', database, refused, { compensate: book(-1_000) })
        })
        await expect(pay.run(null)).rejects.toThrow('refused: after 100')
        expect((await read(account)).balance).toBe(101)
      },
      { crashes: true },
    )
  })

  test.each([
    ['committed', 5, 7],
    ['rolled back', 'failed', 0],
  ])(
    'a step of a saga whose last attempt was %s without an answer ends as its transaction did',
    async (fate, end, balance) => {
      const [{ transactions }, real] = [await opened(), databaseOf()]
      const { add, read } = await booksIn(real)
      let losesAnswer = false
      const database: typeof real = {
        ...real,
        async transaction(work) {
          const result = await real.transaction(work)
          if (!losesAnswer) return result
          losesAnswer = false
          throw new Error('the connection broke')
        },
      }
      const book = async (db: Connection) => {
        await add(db, fate, { balance: 7 })
        if (fate !== 'committed') throw new Error('the connection broke')
        losesAnswer = true
        return 5
      }
      const pay = transactions.open('pay', (saga) =>
        saga.transaction('pay', database, book, { attempts: 1 }).catch(() => 'failed'),
      )
      expect([await pay.run(null), (await read(fate)).balance]).toEqual([end, balance])
    },
  )

  test('the outbox sends what was committed to a queue, unchanged and in order', async () => {
    const [{ transactions, queues }, database] = [await opened(), databaseOf()]
    const outbox = await transactions.outbox('shop', database)
    const sent = ["'); -- ? $1 TABLE \\ \0 😀 \ud800", ...Array.from({ length: 120 }, (_, i) => i)]
    const lost = database.transaction((connection) =>
      outbox
        .add(connection, { topic: 'mails', data: 'lost' })
        .then(() => Promise.reject(new Error('no stock'))),
    )
    await expect(lost).rejects.toThrow('no stock')
    await database.transaction(async (connection) => {
      for (const data of sent) await outbox.add(connection, { topic: 'mails', key: 'ada', data })
    })
    const got: unknown[] = []
    queues.open('mails', { perKey: { concurrency: 1 } }).process(({ data }) => void got.push(data))
    outbox.relay()
    outbox.relay()
    await expect.poll(() => got.length).toBe(sent.length)
    expect(got).toEqual(sent)
  })

  test.each(['retry', 'dropDeadLetter'] as const)(
    'a parked message holds up only its own key, until %s',
    async (action) => {
      const [{ transactions }, database] = [await opened(), databaseOf()]
      const outbox = await transactions.outbox('shop', database, { table: `outbox_${action}` })
      for (const data of ['a1', 'a2', 'A1'])
        await database.transaction((connection) => outbox.add(connection, { topic: 't', key: data[0], data }))
      const got: unknown[] = []
      let failures = 0
      const send = ({ data }: OutboxMessage) =>
        data === 'a1' && failures++ < 5 ? Promise.reject(retryAfter(1, 'too long')) : got.push(data)
      outbox.relay({ to: { send }, every: 10 })
      await expect.poll(() => outbox.deadLetters()).toMatchObject([{ data: 'a1', error: 'too long' }])
      expect([got, failures]).toEqual([['A1'], 5])
      await outbox[action]((await outbox.deadLetters())[0]?.id ?? '')
      await expect.poll(() => got).toEqual(action === 'retry' ? ['A1', 'a1', 'a2'] : ['A1', 'a2'])
    },
  )

  test('outboxes that share a table keep their messages apart, and an outage parks none', async () => {
    const [{ transactions }, database] = [await opened(), databaseOf()]
    const named = (name: string) => transactions.outbox(name, database, { table: 'shared_outbox' })
    const [mails, events] = [await named('mails'), await named('events')]
    await database.transaction(async (connection) => {
      for (let data = 0; data < 101; data++) await events.add(connection, { topic: 'e', key: 'k', data })
      await mails.add(connection, { topic: 'm', key: 'k', data: 'mail' })
    })
    events.relay({ to: { send: () => Promise.reject(reject('malformed')) }, every: 10 })
    await expect.poll(() => events.deadLetters()).toMatchObject([{ data: 0 }])
    const got: unknown[] = []
    let sends = 0
    const send = ({ data }: OutboxMessage) =>
      ++sends < 8 ? Promise.reject(retryAfter(1, 'connect ECONNREFUSED')) : got.push(data)
    mails.relay({ to: { send }, every: 10 })
    await expect.poll(() => got).toEqual(['mail'])
    expect([await mails.deadLetters(), await mails.retry()]).toEqual([[], 0])
  })

  test('a relay sends stored rows without a tag, and none of another outbox', async () => {
    const [{ transactions }, database] = [await opened(), databaseOf()]
    const outbox = await transactions.outbox('worker', database, { table: 'untagged' })
    const insert = "insert into untagged (id, lane, message, failures, due_ms) values (?, 'k', ?, 0, 0)"
    await database.transaction(async (connection) => {
      await database.query(connection, insert, ['b', '{"id":"outbox:0123456789abcdef","id":"b","topic":"t"}'])
      await database.query(connection, insert, ['a', '{"id":"a","topic":"t"}'])
    })
    const got: string[] = []
    outbox.relay({ to: { send: ({ id }) => got.push(id) } })
    await expect.poll(() => got).toEqual(['a'])
  })

  test('a relay leaves the messages of an outbox whose own relay starts late, and says so', async () => {
    const got: unknown[] = []
    const { state, add, run, skipMinutes } = await relayOn(databaseOf(), 'late_relay', ({ data }) =>
      got.push(data),
    )
    const payroll = await add('payroll', 'salary')
    await add('partner', 'order')
    void run()
    await expect
      .poll(() => (skipMinutes(), state.warnings))
      .toContainEqual(expect.stringContaining('another outbox, which has no relay'))
    payroll.relay({ to: { send: ({ data }) => got.push(`payroll: ${String(data)}`) } })
    await expect.poll(() => got).toEqual(['order', 'payroll: salary'])
  })

  test('a slow send is named but never repeated, and holds up only its own key', async () => {
    const [got, answer] = [[] as unknown[], Promise.withResolvers<void>()]
    const send = ({ data }: OutboxMessage) => (got.push(data), data === 'a1' ? answer.promise : undefined)
    const { state, add, run, skipMinutes } = await relayOn(databaseOf(), 'slow_send', send)
    await add('partner', 'a1', 'a2')
    void run()
    await expect.poll(() => got).toEqual(['a1'])
    await add('partner', 'b1', 'a3')
    await expect.poll(() => got, { timeout: 20_000 }).toEqual(['a1', 'b1'])
    skipMinutes()
    answer.resolve()
    await expect.poll(() => got).toEqual(['a1', 'b1', 'a2', 'a3'])
    expect(state.warnings).toEqual([expect.stringContaining('is still sending')])
  })

  test('a relay that has lost its role sends no more of its batch', async () => {
    const got: unknown[] = []
    const { state, add, run } = await relayOn(databaseOf(), 'lost_role', ({ data }) => {
      got.push(data)
      state.isHeld = false
    })
    await add('partner', 'a1', 'a2')
    await run()
    expect(got).toEqual(['a1'])
  })

  test.each([{ isolation: 'serializable' }, { signal: AbortSignal.abort() }])(
    "the inbox refuses %o in the caller's transaction",
    async (options) => {
      const [{ transactions }, database] = [await opened(), databaseOf()]
      const [inbox, handle] = [await transactions.inbox(database), vi.fn()]
      const call = database.transaction((transaction) =>
        inbox.once('joined', handle, { transaction, ...options }),
      )
      await expect(call).rejects.toMatchObject({ code: 'invalid-argument' })
      expect(handle).not.toHaveBeenCalled()
    },
  )

  test('the inbox has each effect once for each consumer, and forgets old ids', async () => {
    const [{ transactions }, database] = [await opened(), databaseOf()]
    const { add, read } = await booksIn(database)
    const inbox = await transactions.inbox(database)
    const effect = (connection: Connection) => add(connection, 'inbox', { balance: 1 })
    await expect(
      inbox.once('m', (connection) => effect(connection).then(() => Promise.reject(new Error('later')))),
    ).rejects.toThrow('later')
    await Promise.all(['m', 'm', 'm', 'M', 'm '].map((id) => inbox.once(id, effect)))
    expect((await read('inbox')).balance).toBe(3)
    const brief = async () =>
      (await transactions.inbox(database, { consumer: 'other', keepFor: '1s' })).once('m', () => {})
    expect(await brief()).toBe(true)
    await expect.poll(brief).toBe(true)
    expect(await inbox.once('m', effect)).toBe(false)
  })

  // seata#6679, dtm#318
  test('duplicates that wait for one row do not fail with a deadlock', async () => {
    const [{ transactions }, database] = [await opened(), databaseOf()]
    const slow = async (connection: Connection) => {
      for (let i = 0; i < 50; i++) await database.query(connection, 'select 1')
    }
    const inbox = await transactions.inbox(database)
    let runs = 0
    const failFirst = (connection: Connection) =>
      slow(connection).then(() => ++runs === 1 && Promise.reject(new Error('later')))
    const answers = await Promise.all([1, 2, 3, 4].map(() => inbox.once('raced', failFirst).catch(String)))
    expect(answers.map(String).sort()).toEqual(['Error: later', 'false', 'false', 'true'])
    const party = await transactions.sqlParticipant(database, { prepare: slow }, { table: 'raced' })
    const branch = { id: 'raced', attempt: 1 }
    await Promise.all([1, 2, 3, 4].map(() => party.prepare(branch, null)))
    await Promise.all([1, 2, 3, 4].map(() => party.abort(branch)))
  })

  // node-mysql2#702
  test('batches of many sizes need few different statements', async () => {
    const [{ transactions }, database] = [await opened(), databaseOf()]
    const query = vi.spyOn(database, 'query')
    onTestFinished(() => query.mockRestore())
    const deletes = () => query.mock.calls.map(([, sql]) => sql).filter((sql) => sql.startsWith('delete'))
    const outbox = await transactions.outbox('sizes', database, { table: 'sizes' })
    await using _ = outbox.relay({ to: { send: () => {} }, every: 10 })
    for (const [before, size] of [5, 6, 7].entries()) {
      await database.transaction(async (connection) => {
        for (let data = 0; data < size; data++) await outbox.add(connection, { topic: 't', data })
      })
      await expect.poll(deletes).toHaveLength(before + 1)
    }
    expect(new Set(deletes()).size).toBe(1)
  })
}
