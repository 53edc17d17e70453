import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { newPassword } from './secret-input.ts'

const folder = mkdtempSync(join(tmpdir(), 'althing-secret-'))
afterAll(() => rmSync(folder, { recursive: true }))

test.each([
  ['the line ends after it', ' pass word \r\n\n', ' pass word '],
  ['a byte-order mark', '\uFEFFgeheim', 'geheim'],
])('a password is what its file holds, without %s', async (_, content, password) => {
  const file = join(folder, 'password')
  writeFileSync(file, content)
  expect(await newPassword(file)).toBe(password)
})

test('a password in a code page is refused: it would be another where it is typed', async () => {
  const file = join(folder, 'latin1')
  writeFileSync(file, Buffer.from('müller', 'latin1'))
  await expect(newPassword(file)).rejects.toMatchObject({ code: 'invalid-argument' })
})
