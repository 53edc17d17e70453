import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, onTestFinished, test } from 'vitest'
import { EngineThreads } from './engine-threads.ts'
import { LevelEngine } from './level-engine.ts'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void
const value = Buffer.alloc(1_000, 1)

/** With 100 kB under each prefix. */
async function filled(prefixes: Iterable<string>): Promise<{ engine: LevelEngine; folder: string }> {
  const folder = mkdtempSync(join(tmpdir(), 'althing-level-'))
  const engine = await LevelEngine.open(folder, true, new EngineThreads())
  onTestFinished(() => engine.close().then(() => rmSync(folder, { recursive: true })))
  for (const prefix of prefixes) {
    await engine.write(Array.from({ length: 100 }, (_, i) => [`${prefix}${i}`, value]))
    await engine.settle()
  }
  return { engine, folder }
}

test('records with rising names are never merged, however often they are read', async () => {
  const { engine, folder } = await filled('abcdefghij')
  const view = engine.view(0)
  for (let i = 0; i < 1_000; i++) view.get('e5')
  await engine.settle()
  expect(readFileSync(join(folder, 'LOG'), 'utf8')).not.toContain('Compacting')
})

test('a drop waits only for the views of its epochs, and frees the space', async () => {
  const { engine, folder } = await filled('abc')
  const views = [1, 3, 2].map((epoch) => engine.view(epoch))
  expect(await engine.drop('b', 2, 3)).toBe(false)
  expect(views.pop()?.get('b7')).toEqual(value)
  await expect.poll(() => (collectGarbage(), engine.drop('b', 2, 3))).toBe(true)
  expect(['a99', 'b7', 'c0'].map((key) => views[1]?.get(key))).toEqual([value, undefined, value])
  const bytes = readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0)
  expect(bytes).toBeLessThan(230_000)
})

test('settling fails when its file cannot be written', async () => {
  const { engine, folder } = await filled('')
  await engine.write([['a', value]])
  for (let number = 1; number < 10; number++) mkdirSync(join(folder, `00000${number}.ldb`))
  await expect(engine.settle()).rejects.toMatchObject({ code: 'disk-failed' })
})
