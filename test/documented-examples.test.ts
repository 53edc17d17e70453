import { readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, test, vi } from 'vitest'
import { readText, root } from './architecture/source-tree.ts'

/** What each program in docs/examples prints, by the name of its file: the page of docs/blocks that shows it. The README's is in readme.test.ts. */
const printed: Readonly<Record<string, readonly unknown[][]>> = {
  actors: [[100], [100]],
  alerts: [[['rules', 'webhook']]],
  barrier: [['all 3 are there'], ['all have left'], ['open']],
  blobs: [[11, 'again'], [['notes/']]],
  bullmq: [['blue car']],
  bus: [['orders.eu.placed', 7], [3]],
  cache: [[{ id: 'ada', name: 'ADA' }], [{ id: 'ada', name: 'ADA' }], [1]],
  calls: [['order 42 has 2 items']],
  'change-feeds': [['/prices/tea', 3], ['/prices/tea', 4], [4]],
  checker: [['violation'], [true]],
  chord: [['stored:', true], ['Sumer is icumen in']],
  conformance: [
    ['6 passed, 0 failed, 11 do not apply'],
    ["the engine does not claim 'durable'"],
    ['as the model'],
  ],
  consistency: [['likes tea']],
  'consistency-checkers': [['ok'], ['violation']],
  cluster: [['hello']],
  'consistent-hashing': [[true, 3, true], [true], [2, true]],
  'counter-and-atomic': [[43n], [true], [{ requests: 200 }]],
  config: [
    [10, 'north', 2],
    ['pool'],
    [20],
    ['pool', { value: 20, isSecret: false }, { value: 10, isSecret: false }],
  ],
  'counters-crdt': [[7n, 7n]],
  cron: [['manual run succeeded: {"sent":42}'], [true]],
  'deployed-services': [['sent to ada']],
  'map-reduce': [[{ be: 2, not: 1, or: 1, to: 2 }]],
  scheduler: [['It needs more than any worker has: too little memory on 1 worker.']],
  shutdown: [[{ problems: [] }]],
  saga: [['reserved a lamp'], ['released a lamp'], ['order 7 was rolled back: charge: card declined']],
  transactions: [[3]],
  files: [['rice'], [['copy.csv', 'log', 'may']], [36]],
  idempotency: [[[1, 1]]],
  discovery: [[['api-1 at 10.0.0.3:80']], ['ask api-1'], ['nobody is left']],
  election: [['node-2 leads: 10.0.0.2:80, term grew: true']],
  'election-protocols': [
    [['3'], 'a leader in every part', 'a leader where a majority is'],
    ['node-1', true],
  ],
  'event-sourcing': [[{ state: 70, version: 2 }], [130]],
  'exactly-once': [['7 so far']],
  'failure-detection': [
    [false, true],
    [false, true],
  ],
  figures: [['two orders, 24.9 euros']],
  gateway: [['orders got /7'], ['/orders']],
  'gateway-tls': [['https'], ['h2']],
  'http-cache': [['make', '/news'], ['althing; hit']],
  ids: [[true, true, 19], ['billing-1'], ['1,2,3'], [true, 'uuid']],
  fencing: [[204], [204], [412, 'sent'], ['stale-token']],
  lock: [[null], [2]],
  'load-balancing': [['worker-1', true]],
  local: [[{ text: 'hello' }]],
  logs: [['info and worse are sent']],
  'memory-cache': [['<h1>Hello</h1>', undefined], [{ hits: 1, misses: 1, deleted: 1 }], [true, false]],
  'message-types': [[{ total: 7, currency: 'EUR' }]],
  'middleware-express': [['Hello!', '"default";q=100;w=60'], [503]],
  'middleware-fastify': [['Hello!']],
  'middleware-hono': [[200], [429]],
  'middleware-nest': [['visit 1']],
  migrate: [[1, 3]],
  'multi-lock': [[['accounts/42', 'accounts/7'], null]],
  queue: [['sent to ada@example.com']],
  'read-write-lock': [[true], [null], ['write']],
  'replicated-cache': [[['apples', 'pears']]],
  'shared-resilience': [['order 42']],
  resilience: [['order 42, not cancelled: true'], ['none'], [3]],
  semaphore: [
    [1, null],
    [10, 10],
  ],
  'logical-clocks': [[-1], ['concurrent', 'before', 'after'], ['concurrent', 1], [true, 10_000_000]],
  membership: [[['b alive', 'a alive']]],
  sessions: [['1: hello']],
  shards: [[['ann 70', 'zoe 30']]],
  'simulate-your-code': [
    [expect.stringMatching(/^seed \d+ fails [^]* 2 == 1\n\nFaults \(1\b.*\n.* POST bank/)],
  ],
  'simulated-world': [['failing seeds:', []]],
  'stream-jobs': [[750]],
  streams: [
    ['/home', 0, 2],
    ['/home', 60_000, 1],
  ],
  topics: [['ada', 7, 0]],
  tracing: [['ada has ordered, 6 are left']],
  tree: [['/workers/w-0000000000'], [1, 'children-changed'], [['w-0000000001']]],
  store: [
    [true, ['stock/apples 2', 'stock/pears 5']],
    ['stock/figs', 7],
  ],
}

/** The files of pages that show several programs. Others show the one of their name. */
const several: Readonly<Record<string, readonly string[]>> = {
  middleware: ['middleware-express', 'middleware-fastify', 'middleware-hono', 'middleware-nest'],
}

/** These serve until they are stopped. test/processes/frameworks.test.ts runs them. */
const services = ['express', 'fastify', 'hono', 'nest']

/** Without the old names of pages, which only lead on to the new ones. */
const pages = readdirSync(path.join(root, 'docs/blocks'))
  .map((file) => file.replace(/\.md$/, ''))
  .filter((page) => !readText(`docs/blocks/${page}.md`).startsWith('Moved to ['))

/** The complete programs that a page shows: what it fences as TypeScript. */
function programs(page: string): string[] {
  return [...readText(`docs/blocks/${page}.md`).matchAll(/```ts\n([\s\S]*?)```/g)].map(
    ([, code]) => code as string,
  )
}

test('what a page shows as a program is the file of docs/examples that is run here', () => {
  const shown = pages.filter((page) => programs(page).length > 0)
  const files = (page: string): readonly string[] => several[page] ?? [page]
  expect(shown.flatMap(files).toSorted()).toEqual([...Object.keys(printed), ...services].toSorted())
  for (const page of shown)
    expect([page, ...programs(page)]).toEqual([
      page,
      ...files(page).map((file) => readText(`docs/examples/${file}.ts`)),
    ])
})

test.each(Object.entries(printed))('the example of %s runs and prints what it says', async (page, lines) => {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  try {
    await import(`../docs/examples/${page}.ts`)
    expect(log.mock.calls).toEqual(lines)
  } finally {
    log.mockRestore()
  }
})

test('the index names every page', () => {
  const index = readText('docs/README.md')
  expect(pages.filter((page) => !index.includes(`(blocks/${page}.md)`))).toEqual([])
})
