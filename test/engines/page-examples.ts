import { expect } from 'vitest'
import type { Store } from '../../src/core/contracts/store.ts'
import type { Althing } from '../../src/blocks/althing.ts'
import { readText } from '../architecture/source-tree.ts'

const modules: Readonly<Record<string, () => Promise<unknown>>> = {
  althing: () => import('../../src/index.ts'),
  'althing/engines': () => import('../../src/blocks/exports/engines/index.ts'),
  'althing/world': () => import('../../src/blocks/exports/world/index.ts'),
  '@nats-io/transport-node': () => import('@nats-io/transport-node'),
}

const patient = { timeoutMs: 60_000 }

type Program = (load: (name: string) => unknown) => Promise<Record<string, unknown>>
const AsyncFunction = (async () => {}).constructor as new (parameter: string, body: string) => Program

export function examplesOf(page: string): string[] {
  return [...readText(page).matchAll(/```ts\n([\s\S]*?)```/g)].map(([, code]) => code as string)
}

/** Runs an example with the test's servers in place of the page's. Each store that it opens must keep a value. */
export async function runExample(example: string, servers: Readonly<Record<string, string>>): Promise<void> {
  const code = Object.entries(servers).reduce((text, [shown, real]) => text.replaceAll(shown, real), example)
  expect(code, 'an address of the page is left').not.toMatch(/\b10\.0\.|\.example\b/)
  const names = [...code.matchAll(/^const (\w+) = await /gm)].map(([, name]) => name)
  const body = code
    .replaceAll(/^import (\{.*\}) from ('.*')$/gm, 'const $1 = await load($2)')
    // What the page leaves open must be closed here.
    .replace('const { store } = await open(', 'const { store } = opened.althing = await open(')
  const program = new AsyncFunction(
    'load',
    `const opened = {}\n${body}\nreturn { ...opened, ${names.join()} }`,
  )
  const opened = Object.values(await program((name) => modules[name]?.())) as (Althing | Store)[]
  try {
    const stores = opened.flatMap((each) => ('raw' in each ? [each.raw] : 'txn' in each ? [each] : []))
    expect(stores).toHaveLength(1)
    for (const store of stores) {
      const { revision } = await store.txn(
        { then: [{ op: 'put', key: 'tried', value: new Uint8Array(1) }] },
        patient,
      )
      expect((await store.range({ key: 'tried' }, patient)).kvs).toMatchObject([{ modRevision: revision }])
    }
  } finally {
    for (const each of opened.toReversed()) await each.close()
  }
}
