// Transfers over a cluster, a PostgreSQL and an HTTP service, while processes are killed before and after each kind of call.
import { type Althing, isAlthingError, open } from 'althing'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import {
  type Account,
  accountsIn,
  accountsPrefix,
  type Booking,
  storeBank,
  wrongAccounts,
} from '../../../src/blocks/transactions/sim/bank.ts'
import { PostgresServer } from '../../engines/servers/postgres-server.ts'
import { Child, fixture } from '../support/child.ts'
import { eventually, pause } from '../support/eventually.ts'
import { NodeCluster } from '../support/node-cluster.ts'
import { scratchFolder } from '../support/scratch-folder.ts'

export interface TransactionStormReport {
  /** By protocol and end: `2pc committed`. */
  readonly ends: Readonly<Record<string, number>>
  readonly kills: number
  readonly problems: readonly string[]
}

type Transfer = Readonly<Record<'store' | 'sql' | 'http', Booking>>

const protocols = ['2pc', '3pc', 'tcc', 'saga'] as const
const calls = {
  '2pc': ['prepare', 'commit', 'abort'],
  '3pc': ['prepare', 'precommit', 'commit', 'abort'],
  tcc: ['prepare', 'commit', 'abort'],
  saga: ['prepare', 'commit', 'compensate'],
  bank: ['prepare', 'precommit', 'commit', 'abort', 'compensate'],
  relay: ['send'],
}
const moments = Object.entries(calls).flatMap(([who, its]) =>
  its.flatMap((call) => [`${who} before ${call}`, `${who} after ${call}`]),
)
const clients = 32

/** A process that is started again whenever it ends. */
class Revived {
  kills = 0
  #child: Child
  #moment = ''
  #isOver = false

  constructor(args: readonly string[]) {
    const start = (): Child => {
      const child = Child.script(fixture('transaction-party'), args)
      child.say(this.#moment)
      void child.ended.then(({ signal }) => {
        if (this.#isOver) return
        if (signal === 'SIGKILL') [this.kills, this.#moment] = [this.kills + 1, '']
        this.#child = start()
      })
      return child
    }
    this.#child = start()
  }

  dieAt(moment: string): void {
    this.#moment = moment
    this.#child.say(moment)
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#child.kill()
  }
}

class Clients {
  readonly ends: Record<string, number> = {}
  readonly committed: Transfer[] = []
  started = 0
  isStopping = false

  async run({ transactions }: Althing): Promise<void> {
    const unused = transactions.storeParticipant(storeBank)
    const flows = protocols.map((protocol) =>
      transactions.coordinator(
        protocol,
        { store: unused, sql: unused, http: unused },
        { protocol, drives: false },
      ),
    )
    const client = async (): Promise<void> => {
      while (!this.isStopping) {
        const n = ++this.started
        const [account, flow] = [String(n % 101), flows[n % flows.length] as (typeof flows)[number]]
        const transfer = {
          store: { account, amount: -2 * n },
          sql: { account, amount: n },
          http: { account, amount: n, isRefused: n % 7 === 0 },
        }
        const { id } = await eventually('a start', () => flow.start(transfer, { id: String(n) }))
        const end = await flow.result(id).then(
          () => 'committed',
          (error) => (isAlthingError(error, 'failed') ? 'aborted' : Promise.reject(error)),
        )
        if (end === 'committed') this.committed.push(transfer)
        this.ends[`${flow.name} ${end}`] = (this.ends[`${flow.name} ${end}`] ?? 0) + 1
      }
    }
    await Promise.all(Array.from({ length: clients }, client))
  }
}

/** Runs at least `count` transactions. With `stride` 3, only every third moment is tried. */
export async function transactionStorm(count: number, stride = 1): Promise<TransactionStormReport> {
  const [cluster, server] = await Promise.all([
    NodeCluster.startInsecure(3),
    PostgresServer.start({ max_prepared_transactions: '100' }),
  ])
  for (const table of ['books', 'copies'])
    await server.query(`create table ${table} (account text, balance int, pending int)`)
  const [port, bankUrl] = [String(await reservePorts(1)), `file:${scratchFolder('bank')}`]
  const bank = new Revived(['bank', bankUrl, '-', port])
  const coordinators = [1, 2].map(() => new Revived(['coordinator', cluster.url, server.url, port]))
  const all = [bank, ...coordinators]
  const kills = (): number => all.reduce((sum, each) => sum + each.kills, 0)
  const althing = await open(cluster.url)
  const load = new Clients()
  const strike = async (): Promise<void> => {
    const chosen = moments.filter((_, i) => i % stride === 0)
    for (const [i, moment] of chosen.entries()) {
      await eventually('transactions go on', () => load.started >= (count * (i + 1)) / chosen.length)
      const before = kills()
      for (const each of all) each.dieAt(moment)
      await eventually(`a death at ${moment}`, () => kills() > before)
      for (const each of all) each.dieAt('')
      if (i === Math.floor(chosen.length / 2)) await killServers(cluster, server)
    }
    load.isStopping = true
  }
  try {
    await Promise.all([load.run(althing), strike()])
    await eventually(
      'the outbox is empty',
      async () => (await server.query('select 1 from althing.althing_outbox')).length === 0,
    )
    await bank.stop()
    return {
      ends: load.ends,
      kills: kills() + 2,
      problems: await audit(althing, bankUrl, server, load.committed),
    }
  } finally {
    await Promise.all([althing.close(), ...all.map((each) => each.stop())])
    await server.stop()
  }
}

async function killServers(cluster: NodeCluster, server: PostgresServer): Promise<void> {
  const leader = await cluster.leader()
  await Promise.all([leader.kill(), server.kill()])
  await pause(500)
  leader.start()
  await server.restart()
}

async function audit(
  althing: Althing,
  bankUrl: string,
  server: PostgresServer,
  committed: readonly Transfer[],
): Promise<string[]> {
  const bank = await open(bankUrl)
  const inStore = async ({ raw }: Althing) =>
    accountsIn((await eventually('accounts', () => raw.range(prefixRange(accountsPrefix)))).kvs)
  const inTable = async (table: string) => {
    const rows = await server.query(
      `select account, sum(balance)::float as balance, sum(pending)::int as pending from ${table} group by 1`,
    )
    return new Map(rows.map((row) => [String(row['account']), row as unknown as Account]))
  }
  const books = [
    ['store', await inStore(althing)],
    ['http', await inStore(bank)],
    ['sql', await inTable('books')],
    ['sql', await inTable('copies')],
  ] as const
  await bank.close()
  return [
    ...books.flatMap(([party, accounts]) =>
      wrongAccounts(
        accounts,
        committed.map((each) => each[party]),
      ).map((text) => `${party}: ${text}`),
    ),
    ...(await server.query('select gid from pg_prepared_xacts')).map(
      ({ gid }) => `${String(gid)} is still prepared`,
    ),
  ]
}
