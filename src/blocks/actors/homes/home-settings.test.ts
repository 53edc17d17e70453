import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../../../index.ts'

test('a running process finds a home that is added to its file, and closes it with the store', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'althing-homes-'))
  const [file, url] = [join(folder, 'homes'), `file:${join(folder, 'a')}`]
  onTestFinished(() => (vi.unstubAllEnvs(), rmSync(folder, { recursive: true })))
  vi.stubEnv('ALTHING_HOMES_FILE', file)
  writeFileSync(file, `# a=${url}\nb=memory:\n`)
  await using althing = await open(`file:${join(folder, 'main')}`)
  const notes = althing.actors.open('notes', {
    state: { text: '' },
    partitions: 1,
    methods: { write: (self, text: string) => self.set('text', text) },
  })
  await notes.host()
  await notes.call('ada', 'write', 'hello')
  await expect(notes.setHomes(['a'])).rejects.toThrow("no URL for the home 'a'")
  await expect(notes.setHomes(['b'])).rejects.toThrow('outlives this process')
  writeFileSync(file, `a=${url}\n`)
  await notes.setHomes(['a'])
  await althing.close()
  await using home = await open(url)
  expect((await home.raw.range({ key: '/actors/notes/text/ada' })).count).toBe(1)
})

test.for([
  { homes: 'postgres://me:hunter2@db' },
  { homes: ['postgres://me:hunter2@db'] },
  { homes: { a: 'mysql://me:hunter2@db' } },
  { homes: { main: 'postgres://me:hunter2@db' } },
  { homes: { a: { password: 'hunter2' } } },
])('open() refuses %j without showing the password', async (options) => {
  await expect(open('memory:', options as never)).rejects.toMatchObject({
    code: 'invalid-argument',
    message: expect.not.stringContaining('hunter2'),
  })
})
