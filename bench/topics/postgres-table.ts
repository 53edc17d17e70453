import pg from 'pg'
import { readCount, type TopicDriver } from './topic-driver.ts'

/**
 * A topic written by hand: prepared multi-row inserts, a range read, an offset row and `NOTIFY`.
 * It is spared the work of keeping a reader from skipping ids that commit out of order.
 */
export async function openPostgresTable(url: string, name: string): Promise<TopicDriver> {
  const pool = new pg.Pool({ connectionString: url, max: 6 })
  await pool.query(`create table ${name} (id bigserial primary key, at timestamptz not null default now(), data bytea not null);
create table ${name}_offset as select 0::bigint as id`)
  const listener = await pool.connect()
  let notified = Promise.withResolvers<void>()
  let isConsuming = false
  let offset = '0'
  listener.on('notification', () => notified.resolve())
  await listener.query(`listen ${name}`)
  const publishMany = (messages: readonly Uint8Array[]): Promise<unknown> => {
    const rows = messages.map((_, i) => `($${i + 1})`).join()
    const text = `insert into ${name} (data) values ${rows} ${isConsuming ? `returning pg_notify('${name}', '')` : ''}`
    return pool.query({ name: `insert ${messages.length} ${isConsuming}`, text, values: [...messages] })
  }
  return {
    publish: (message) => publishMany([message]),
    publishMany,
    async consume(count, handle) {
      isConsuming = true
      const text = `select id, data from ${name} where id > $1 order by id limit ${readCount}`
      for (let left = count; left > 0;) {
        notified = Promise.withResolvers()
        const { rows } = await pool.query<{ id: string; data: Buffer }>({
          name: 'read',
          text,
          values: [offset],
        })
        for (const { data } of rows) handle(data)
        offset = rows.at(-1)?.id ?? offset
        left -= rows.length
        await (rows.length === 0
          ? notified.promise
          : pool.query(`update ${name}_offset set id = $1`, [offset]))
      }
    },
    async close() {
      listener.release()
      await pool.query(`drop table ${name}, ${name}_offset`)
      await pool.end()
    },
  }
}
