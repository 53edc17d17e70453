// Your own tables. In development, PGlite keeps them in a folder, so the SQL is the same as in production.
import { mkdir } from 'node:fs/promises'
import type { UIMessage } from 'ai'
import pg from 'pg'
import { once } from './once.ts'
import { setting } from './setting.ts'

interface Database {
  query(sql: string, values?: unknown[]): Promise<{ rows: unknown[] }>
}

// Replace this with your migrations. The lock keeps two new instances from creating a table at once.
const schema = `do $$ begin
  perform pg_advisory_xact_lock(hashtext('app schema'));
  create table if not exists chats (user_id text, id text, messages json not null, primary key (user_id, id));
  create table if not exists reminders (
    id text primary key, user_id text not null, text text not null, due_at timestamptz not null default now()
  );
end $$`

async function connect(): Promise<Database> {
  if (process.env.NODE_ENV === 'production') {
    // The server may close an idle connection while this instance is frozen. The pool then opens another.
    return new pg.Pool({ connectionString: setting('DATABASE_URL'), max: 2 }).on('error', () => {})
  }
  const { PGlite } = await import('@electric-sql/pglite')
  await mkdir('data', { recursive: true })
  return await PGlite.create('data/tables')
}

const getDatabase = once('database', async () => {
  const database = await connect()
  await database.query(schema)
  return database
})

async function query<Row>(sql: string, ...values: unknown[]): Promise<Row[]> {
  return (await (await getDatabase()).query(sql, values)).rows as Row[]
}

export async function loadChat(user: string, id: string): Promise<UIMessage[]> {
  const sql = 'select messages from chats where user_id = $1 and id = $2'
  return (await query<{ messages: UIMessage[] }>(sql, user, id))[0]?.messages ?? []
}

export async function saveChat(user: string, id: string, messages: UIMessage[]): Promise<void> {
  const sql = `insert into chats values ($1, $2, $3::text::json)
    on conflict (user_id, id) do update set messages = excluded.messages`
  await query(sql, user, id, JSON.stringify(messages))
}

export function loadReminders(user: string): Promise<{ id: string; text: string }[]> {
  return query('select id, text from reminders where user_id = $1 order by due_at desc limit 20', user)
}

export async function saveReminder(user: string, id: string, text: string): Promise<void> {
  await query('insert into reminders values ($1, $2, $3) on conflict do nothing', id, user, text)
}
