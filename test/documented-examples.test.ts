import { expect, test, vi } from 'vitest'
import { turnOffLangSmith } from '../src/frameworks/langgraph/graph-scene.test-support.ts'
import { covering } from './levels/level.ts'
import { filesBelow, readText } from './architecture/source-tree.ts'
import { data } from './documented-examples/data.ts'
import { operations } from './documented-examples/operations.ts'
import { start } from './documented-examples/start.ts'
import { work } from './documented-examples/work.ts'

// Examples must reach no hosted tracing, whatever the machine's environment says.
turnOffLangSmith()

const printed: Readonly<Record<string, readonly unknown[][]>> = { ...start, ...data, ...work, ...operations }

/** These need a server, or are one. Tests in test/processes and test/conformance run them, or readme.test.ts. */
const runElsewhere = [
  'express',
  'fastify',
  'hono',
  'nest',
  'fencing-postgres',
  'outbox-postgres',
  'queue-postgres',
  'topic-postgres',
  'rabbitmq',
  's3-endpoint',
  'first-steps',
]

const pages = filesBelow('docs').filter((file) =>
  /^docs\/(start|guides|operations|internals)\/.*\.md$/.test(file),
)
const examples = ['docs/examples', 'apps/starter/src']
  .flatMap((folder) => filesBelow(folder))
  .filter((file) => file.endsWith('.ts'))
const unindented = (code: string) => `\n${code.replaceAll(/^ +/gm, '')}`

test.each(pages)('the TypeScript of %s is taken from docs/examples or the starter', (page) => {
  const programs = examples.map((file) => unindented(readText(file)))
  const shown = [...readText(page).matchAll(/```ts\n([\s\S]*?)```/g)].map(([, code = '']) => unindented(code))
  expect(shown.filter((code) => !programs.some((program) => program.includes(code)))).toEqual([])
})

test('every example is run', () => {
  const names = examples.flatMap((file) => /^docs\/examples\/([\w-]+)\.ts$/.exec(file)?.[1] ?? [])
  expect(names.toSorted()).toEqual([...Object.keys(printed), ...runElsewhere].toSorted())
})

/** This one simulates five minutes. The simulations of CI use the same calls. */
const slow = 'simulated-world'

test.each(covering(Object.entries(printed), ([page]) => page !== slow))(
  'the example of %s runs and prints what it says',
  async (page, lines) => {
    const log = vi.spyOn(console, 'log').mockImplementation(() => {})
    try {
      await import(`../docs/examples/${page}.ts`)
      expect(log.mock.calls).toEqual(lines)
    } finally {
      log.mockRestore()
    }
  },
)

test("the assertions of the tokens' example hold", async () => {
  await expect(import('../docs/examples/workflows/token.ts')).resolves.toBeDefined()
})

test('the examples of handlers, cleanup, facts and versions hold', async () => {
  await expect(import('../docs/examples/workflows/visit.ts')).resolves.toBeDefined()
})

test.each([
  ['langgraph', '// Streaming and erasure are new.'],
  ['openai-agents', '// Streaming is new.'],
])('at most ten lines of the %s example change, and it prints the same', async (name, rest) => {
  const linesOf = (text = '') => text.replaceAll(`./${name}/`, './').split('\n')
  const before = linesOf(readText(`docs/examples/${name}/before.ts`))
  const after = linesOf(readText(`docs/examples/${name}.ts`).split(rest)[0])
  expect(after.filter((line) => !before.includes(line)).length).toBeLessThanOrEqual(10)
  expect(before.filter((line) => !after.includes(line)).length).toBeLessThanOrEqual(10)
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  await import(`../docs/examples/${name}/before.ts`)
  expect(log.mock.calls).toEqual(printed[name]?.slice(0, 1))
  log.mockRestore()
})

test.each([
  ['server', 20],
  ['page', 13],
])('a chat that moves to Althing changes few lines of its %s', (part, limit) => {
  const [before = [], after = []] = ['before', 'after'].map((side) =>
    readText(`docs/examples/ai-chat/${part}-${side}.ts`)
      .split('\n')
      .map((line) => line.trim()),
  )
  const added = after.filter(
    (line) => !before.includes(line) || before.splice(before.indexOf(line), 1).length === 0,
  )
  expect(Math.max(added.length, before.length)).toBeLessThanOrEqual(limit)
})

test('the index names every page', () => {
  const index = readText('docs/README.md')
  expect(pages.filter((page) => !index.includes(`(${page.slice('docs/'.length)})`))).toEqual([])
})
