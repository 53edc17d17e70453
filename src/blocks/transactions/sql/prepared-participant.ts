import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { BranchState } from '../../../protocols/commit/branch-rules.ts'
import { fenceKeptMs } from '../commit/ledger-participant.ts'
import { type Branch, type Participant, refusedCall } from '../commit/participant.ts'
import { branchColumns, sqlLedger } from './sql-ledger.ts'
import type { SqlTable } from './sql-table.ts'

/** Prepares that wait for a prepared transaction's rows could take every connection, and leave none for its commit. */
const lockTimeout = "set local lock_timeout = '2s'"
const undefinedObject = '42704'

/**
 * A party on PostgreSQL's `PREPARE TRANSACTION`: the work stays invisible, with its rows locked, until the decision.
 *
 * The prepared transaction adds a fence row that says `committed`, which becomes true and visible with it. An abort adds the same row, so only one of the two can.
 */
export async function preparedParticipant<Connection, Payload>(
  table: SqlTable<Connection>,
  work: (connection: Connection, payload: Payload) => unknown,
): Promise<Participant<Payload>> {
  const { database } = table
  await checkServer(table)
  const ledger = sqlLedger(await table.create(branchColumns))
  const state = async (branch: Branch): Promise<BranchState> => {
    const { rows } = await table.alone('select 1 from pg_prepared_xacts where gid = ?', nameOf(branch))
    return rows.length > 0 ? 'prepared' : ((await ledger.read(branch.id))?.state ?? 'none')
  }
  const fence = async (
    connection: Connection,
    { id, attempt }: Branch,
    end: BranchState,
  ): Promise<boolean> => {
    await database.query(connection, lockTimeout)
    return await table.addNew(connection, {
      id,
      entry: JSON.stringify({ id, attempt, state: end }),
      due_ms: table.inMs(fenceKeptMs),
    })
  }
  /** False: nothing is prepared under this name. */
  const finish = (verb: 'commit' | 'rollback', branch: Branch): Promise<boolean> =>
    database
      .borrow((connection) => database.query(connection, `${verb} prepared '${nameOf(branch)}'`))
      .then(
        () => true,
        (error: { code?: string }) => (error.code === undefinedObject ? false : Promise.reject(error)),
      )
  return {
    state,
    async prepare(branch, payload) {
      await table.prune()
      const known = await state(branch)
      if (known === 'aborted') throw refusedCall('prepare', branch, known)
      if (known !== 'none') return
      await database.borrow(async (connection) => {
        await database.query(connection, 'begin')
        if (!(await fence(connection, branch, 'committed')))
          throw refusal('conflict', `branch ${branch.id} was decided meanwhile`)
        await work(connection, payload)
        await database.query(connection, `prepare transaction '${nameOf(branch)}'`)
      })
    },
    async commit(branch) {
      const known = (await finish('commit', branch)) ? 'committed' : await state(branch)
      if (known !== 'committed') throw refusedCall('commit', branch, known)
    },
    async abort(branch) {
      await finish('rollback', branch)
      const isNew = await database.transaction((connection) => fence(connection, branch, 'aborted'))
      if (!isNew && (await state(branch)) === 'committed') throw refusedCall('abort', branch, 'committed')
    },
  }
}

async function checkServer<Connection>(table: SqlTable<Connection>): Promise<void> {
  const { dialect } = table.database
  if (dialect !== 'postgres')
    throw invalidArgument('database', dialect, 'PostgreSQL; use sqlParticipant for others')
  const { rows } = await table.alone<{ most: string }>(
    "select current_setting('max_prepared_transactions') as most",
  )
  if (rows[0]?.most === '0')
    throw refusal(
      'missing-guarantee',
      'this PostgreSQL has max_prepared_transactions = 0; raise it, or use sqlParticipant',
    )
}

/** These statements take no parameters, so the id must be harmless. */
function nameOf({ id }: Branch): string {
  if (!/^[\w.-]{1,100}$/.test(id))
    throw invalidArgument('branch.id', id, "up to 100 letters, digits, '_', '.' or '-'")
  return `althing:${id}`
}
