import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { scratchFolder } from '../../../test/processes/support/scratch-folder.ts'
import { runCommand } from '../../programs/command/command-run.test-support.ts'
import { open, openBlobs } from '../../index.ts'
import { createNodeWorld } from '../../world/node-world.ts'

afterEach(() => void vi.unstubAllEnvs())

const step = 'Remove the compatibility setting'

test.each([undefined, '0.7'] as const)('with the setting %s, a date stays a date', async (compatibility) => {
  await using althing = await open('memory:', { compatibility })
  await althing.store.put('trial', new Date(1))
  expect((await althing.store.get('trial'))?.value).toEqual(new Date(1))
})

test.each(['0.1', '0.6', '0.8', 0.7, ''])('%j is refused before anything is created', async (value) => {
  const folder = join(scratchFolder('setting'), 'store')
  for (const connect of [open, openBlobs])
    await expect(connect(`file:${folder}`, { compatibility: value as never })).rejects.toMatchObject({
      code: 'invalid-argument',
      details: { field: 'compatibility' },
      message: expect.stringContaining(step),
    })
  expect(existsSync(folder)).toBe(false)
})

test('an older value in the world is refused', async () => {
  const world = { ...createNodeWorld({ dataFolder: '.' }), compatibility: '0.4' }
  await expect(open('memory:', { world })).rejects.toThrow(step)
})

test('an older value in the environment stops programs and commands', async () => {
  vi.stubEnv('ALTHING_COMPATIBILITY', '0.5')
  await expect(open('memory:')).rejects.toMatchObject({ details: { field: 'ALTHING_COMPATIBILITY' } })
  const { code, err } = await runCommand(['put', 'a', '1', '--url', `file:${scratchFolder('setting')}`])
  expect([code, err]).toEqual([2, expect.stringContaining(step)])
})

test('the step that the error names is in the manual', () => {
  const page = readFileSync(new URL('../../../docs/operations/upgrades.md', import.meta.url), 'utf8')
  expect(page).toContain(`# ${step}\n`)
})
