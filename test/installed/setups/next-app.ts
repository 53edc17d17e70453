// The application of docs/start/nextjs.md, with the files that the page leaves to its reader, and a chat.
import { documentedFiles } from './projects.ts'

export const nextApp: Readonly<Record<string, string>> = {
  ...documentedFiles(
    'next.config.mjs',
    'instrumentation.js',
    'lib/althing.js',
    'lib/orders.js',
    'app/api/paid/route.js',
    'app/admin/[[...path]]/route.js',
  ),
  'drizzle.config.js': `export default {
  dialect: 'postgresql', schema: './lib/schema.js', schemaFilter: ['public'], dbCredentials: { url: process.env.DATABASE_URL },
}`,
  'lib/schema.js': `import { integer, pgTable, text } from 'drizzle-orm/pg-core'
export const invoices = pgTable('invoices', { cents: integer() })
export const payments = pgTable('payments', { id: text(), cents: integer().notNull() })
`,
  'lib/db.js': `import { drizzle } from 'drizzle-orm/node-postgres'
export const db = (globalThis.db ??= drizzle(process.env.DATABASE_URL))`,
  'lib/auth.js': `export const isAdmin = (request) => request.cookies.get('role')?.value === 'admin'`,
  'app/api/orders/route.js': `import { getOrders } from '../../../lib/orders.js'
export const POST = async () => Response.json((await (await getOrders()).start(null)).id)`,
  'app/api/result/route.js': `import { getOrders } from '../../../lib/orders.js'
export const POST = async (request) => Response.json(await (await getOrders()).result(await request.json()))`,
  'app/api/versions/route.js': `import { getAlthing } from '../../../lib/althing.js'
const version = 'old'
let defined
async function define({ actors, cron }) {
  const type = actors.open('version', { state: {}, methods: { read: () => version } })
  await type.host({ replace: true })
  await cron.schedule({ name: 'version', every: '1s', replace: true, run: () => void (globalThis.scheduled = version) })
  return type
}
export async function POST() {
  const type = await (defined ??= getAlthing().then(define))
  const answers = await Promise.all([...'abcdefghijkl'].map((id) => type.call(id, 'read')))
  return Response.json([...new Set([...answers, globalThis.scheduled])])
}`,
  'app/api/busy/route.js': `import { getAlthing } from '../../../lib/althing.js'
export async function POST() {
  const { locks } = await getAlthing()
  const lock = await locks.acquire('report', { ttl: '3s' })
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 7000)
  return Response.json((await locks.tryAcquire('report')) === null && !lock.lost.aborted ? 'held' : 'lost')
}`,
  'lib/chat.js': `import { getAlthing } from './althing.js'
let turns

// The first attempt of the second step hangs, so that the test can reload and kill in the middle of it.
const say = (live, words, mayHang) => (step) => live.produce(step, async ({ write }) => {
  write({ type: 'start-step' })
  write({ type: 'text-start', id: words })
  write({ type: 'text-delta', id: words, delta: words + ' ' + step.attempt + '. ' })
  if (mayHang && step.attempt === 1) await new Promise(() => {})
  write({ type: 'text-end', id: words })
  write({ type: 'finish-step' })
}, { append: true })

export async function getChat() {
  const { workflows, bus } = await getAlthing()
  const live = bus.live('answer')
  turns ??= workflows.open('turn', async (saga) => {
    await saga.step('think', say(live, 'Thought'))
    await saga.step('answer', say(live, 'Answer', true))
    await saga.step('end', () => live.end())
  }, { replace: true })
  return { turns, live }
}`,
  'app/api/chat/[[...path]]/route.js': `import { getChat } from '../../../../lib/chat.js'
export async function POST(request) {
  const { turns, live } = await getChat()
  await turns.start(null)
  return live.response(request, { format: 'ai' })
}
export async function GET(request) {
  const { live } = await getChat()
  return (await live.read()) ? live.response(request, { format: 'ai' }) : new Response(null, { status: 204 })
}`,
  'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>',
  'app/page.js': `import { getChat } from '../lib/chat.js'
import Chat from './chat.js'
export const dynamic = 'force-dynamic'
export default async function Page() {
  await getChat()
  return <Chat />
}`,
  'app/chat.js': `'use client'
import { useChat } from '@ai-sdk/react'
let timer
export default function Chat() {
  const retry = () => {
    clearTimeout(timer)
    timer = setTimeout(chat.resumeStream, 1000)
  }
  const chat = useChat({ id: 'one', resume: true, onError: retry, onFinish: ({ finishReason, isAbort }) => finishReason || isAbort || retry() })
  const answers = chat.messages.filter(({ role }) => role === 'assistant')
  return <main data-status={chat.status}>
    <button onClick={() => chat.sendMessage({ text: 'Hello' })}>Ask</button>
    {answers.map(({ parts }, i) => <p key={i}>{parts.map(({ text }) => text).join('')}</p>)}
  </main>
}`,
}
