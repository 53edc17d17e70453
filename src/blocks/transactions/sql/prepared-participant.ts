import { withTurn } from '../../../core/block/with-turn.ts'
import { sqlFailureOf } from '../../../core/contracts/sql-transaction.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { BranchState } from '../../../protocols/commit/branch-rules.ts'
import { fenceKeptMs } from '../commit/ledger-participant.ts'
import { type Branch, type Participant, refusedCall } from '../commit/participant.ts'
import { withNesting } from '../../workflows/sql/nested-transactions.ts'
import { branchColumns, sqlLedger } from './sql-ledger.ts'
import type { SqlTable } from '../../workflows/sql/sql-table.ts'

/** Without it, prepares that wait for locked rows could take every connection, leaving none for the holder's commit. */
const lockTimeout = "set local lock_timeout = '2s'"
const undefinedObject = '42704'
const lockNotAvailable = '55P03'
/** Counts the participants that share a pool. The pool is the user's object, so the count cannot be a field of it. */
const participantsByPool = new WeakMap<object, number>()

/**
 * A participant built on PostgreSQL's `PREPARE TRANSACTION`. Its work stays invisible, with its rows locked, until
 * the decision.
 *
 * The prepared transaction inserts a fence row that says `committed`, and that becomes visible only with the commit.
 * An abort inserts a row with the same id, so only one of the two can succeed.
 */
export async function preparedParticipant<Connection, Payload>(
  table: SqlTable<Connection>,
  work: (connection: Connection, payload: Payload) => unknown,
): Promise<Participant<Payload>> {
  const { database } = table
  const lockOrder = await checkServer(table)
  const inTurn = takingTurns(database.source ?? database)
  const ledger = sqlLedger(await table.create(branchColumns))
  const state = async (branch: Branch): Promise<BranchState> => {
    const { rows } = await table.alone('select 1 from pg_prepared_xacts where gid = ?', nameOf(branch))
    return rows.length > 0 ? 'prepared' : ((await ledger.read(branch.id))?.state ?? 'none')
  }
  /** Returns false if the branch has no prepared transaction. */
  const finish = (verb: 'commit' | 'rollback', branch: Branch): Promise<boolean> =>
    database
      .borrow((connection) => database.query(connection, `${verb} prepared '${nameOf(branch)}'`), {
        signal: branch.signal,
      })
      .then(
        () => true,
        (error: { code?: string }) => (error.code === undefinedObject ? false : Promise.reject(error)),
      )
  return {
    state,
    lockOrder,
    async prepare(branch, payload) {
      await table.prune()
      const known = await state(branch)
      if (known === 'aborted') throw refusedCall('prepare', branch, known)
      if (known !== 'none') return
      const { signal } = branch
      const prepare = async (connection: Connection): Promise<void> => {
        await database.query(connection, 'begin')
        if (!(await insertFenceRow(table, connection, branch, 'committed')))
          throw refusal(
            'conflict',
            `transaction branch ${branch.id} was committed or aborted while it was being prepared`,
          )
        await work(database.source === undefined ? connection : withNesting(connection, 'postgres'), payload)
        signal?.throwIfAborted()
        await database.query(connection, `prepare transaction '${nameOf(branch)}'`)
      }
      await inTurn(() => database.borrow(prepare, { signal }), signal)
    },
    async commit(branch) {
      const known = (await finish('commit', branch)) ? 'committed' : await state(branch)
      if (known !== 'committed') throw refusedCall('commit', branch, known)
    },
    async abort(branch) {
      await finish('rollback', branch)
      const isNew = await database.transaction(
        (connection) => insertFenceRow(table, connection, branch, 'aborted'),
        {
          signal: branch.signal,
        },
      )
      if (!isNew && (await state(branch)) === 'committed') throw refusedCall('abort', branch, 'committed')
    },
  }
}

async function insertFenceRow<Connection>(
  table: SqlTable<Connection>,
  connection: Connection,
  { id, attempt }: Branch,
  state: BranchState,
): Promise<boolean> {
  await table.query(connection, lockTimeout)
  const entry = JSON.stringify({ id, attempt, state })
  return await table.addNew(connection, { id, entry, due_ms: table.inMs(fenceKeptMs) })
}

/**
 * Limits a participant's prepares to its share of the pool, so that the transaction that holds their rows still finds
 * a connection for its next prepare and its commit. A prepare retries after lock timeouts until its signal fires.
 */
function takingTurns(pool: { readonly options?: { readonly max?: number } }) {
  const participantNumber = (participantsByPool.get(pool) ?? 0) + 1
  participantsByPool.set(pool, participantNumber)
  return async (prepare: () => Promise<void>, signal: AbortSignal | undefined): Promise<void> => {
    // One connection stays free for commits. A `pg` pool has ten by default.
    const share = Math.floor(((pool.options?.max ?? 10) - 1) / (participantsByPool.get(pool) ?? 1))
    for (;;) {
      try {
        const inTurn = (turn: (key: string) => Promise<void>) =>
          untilAborted(turn(String(participantNumber)), signal).then(prepare)
        return await withTurn(pool, inTurn, Math.max(1, share))
      } catch (error) {
        // "for update nowait" fails with the same SQLSTATE, but that is the user's vote against the commit.
        const isTimeout =
          sqlFailureOf(error).state === lockNotAvailable &&
          (error as { routine?: string }).routine === 'ProcessInterrupts'
        if (!isTimeout || signal?.aborted !== false) throw error
      }
    }
  }
}

/** Checks that the server allows prepared transactions. Returns a name for the database that all processes share. */
async function checkServer<Connection>(table: SqlTable<Connection>): Promise<string | undefined> {
  const { dialect } = table.database
  if (dialect !== 'postgres')
    throw invalidArgument('database', dialect, 'PostgreSQL; use sqlParticipant for others')
  const sql = `select current_setting('max_prepared_transactions') as most,
    concat_ws(' ', current_database(), inet_server_port(), inet_server_addr()) as place`
  const { rows } = await table.database.borrow((connection) =>
    table.query<{ most: string; place: string }>(connection, sql),
  )
  if (rows[0]?.most === '0')
    throw refusal(
      'missing-guarantee',
      'this PostgreSQL has max_prepared_transactions = 0; raise it, or use sqlParticipant',
    )
  return rows[0]?.place
}

/** The prepared transaction's name. Its statements take no parameters, so the id must be safe inside SQL. */
function nameOf({ id }: Branch): string {
  if (!/^[\w.-]{1,100}$/.test(id))
    throw invalidArgument('branch.id', id, "up to 100 letters, digits, '_', '.' or '-'")
  return `althing:${id}`
}
