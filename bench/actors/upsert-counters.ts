import pg from 'pg'
import { engineTable } from '../engines/engine-table.ts'
import { type CounterSide, note, sideOf } from './counters.ts'

const get = { name: 'get', text: 'select count from counters where id = $1' }
const add = {
  name: 'add',
  text: 'insert into counters as c values ($1, 1, $2) on conflict (id) do update set count = c.count + 1, note = $2 returning count',
}

/** One prepared statement per update, through a pool of the default size. */
export async function startUpsertCounters(): Promise<CounterSide> {
  const engine = await engineTable.postgres.start()
  const pool = new pg.Pool({ connectionString: engine.url })
  // Stopping the server breaks connections that are still closing.
  pool.on('error', () => {})
  await pool.query('create table counters (id text primary key, count int not null, note text not null)')
  const call = async (id: string, method: string): Promise<number> => {
    const { rows } = await pool.query<{ count: number }>(
      method === 'get' ? { ...get, values: [id] } : { ...add, values: [id, note] },
    )
    return rows[0]?.count ?? 0
  }
  return sideOf(`one prepared upsert on ${engine.description}`, call, async () => {
    await pool.end()
    await engine.stop()
  })
}
