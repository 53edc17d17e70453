import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { publicKeyOf } from '../../../protocols/member-keys.ts'
import { runCommand } from '../command-run.test-support.ts'
import { keysFrom } from './protocol-arguments.ts'

const folder = mkdtempSync(join(tmpdir(), 'althing-keys-'))
const file = join(folder, 'member.secret')
let publicKey = ''
let secretText = ''

beforeAll(async () => {
  publicKey = (await runCommand(['member', 'keygen', file])).out.trim()
  secretText = readFileSync(file, 'utf8').trim()
})

afterAll(() => rmSync(folder, { recursive: true }))

test('keygen prints the public key of a secret that only its owner can read', () => {
  expect(statSync(file).mode & 0o777).toBe(0o600)
  const keys = keysFrom({ memberSecret: file, memberKeys: `7=${publicKey}` }) ?? expect.fail('no keys')
  expect(keys.publicKeys).toEqual({ 7: publicKeyOf(keys.secret) })
})

test('keygen never overwrites a file', async () => {
  const { out } = await runCommand(['member', 'keygen', file, '--json'])
  expect(JSON.parse(out)).toEqual({ file, isNew: false, publicKey })
  const other = join(folder, 'other')
  writeFileSync(other, 'private notes')
  const { code, err } = await runCommand(['member', 'keygen', other])
  expect([code === 0, readFileSync(other, 'utf8')]).toEqual([false, 'private notes'])
  expect(err).toContain('holds no member secret')
  expect(err).not.toContain('private notes')
})

test('wrong flags are refused, and no error shows the secret', () => {
  const cut = join(folder, 'cut')
  writeFileSync(cut, secretText.slice(0, -1))
  for (const [given, problem] of [
    [{ memberSecret: file }, 'must be given together'],
    [{ memberKeys: `1=${publicKey}` }, 'must be given together'],
    [{ memberSecret: join(folder, 'missing'), memberKeys: '1=a' }, 'cannot be read'],
    [{ memberSecret: cut, memberKeys: '1=a' }, 'holds no member secret'],
    [{ memberSecret: file, memberKeys: publicKey }, 'ID=KEY'],
    [{ memberSecret: file, memberKeys: '1=a,1=b' }, 'names member 1 twice'],
    [{ memberSecret: file, memberKeys: secretText }, 'a secret was passed'],
    [{ memberSecret: secretText, memberKeys: '1=a' }, 'a secret was passed'],
  ] as const) {
    expect(() => keysFrom(given)).toThrow(problem)
    expect(() => keysFrom(given)).not.toThrow(secretText.slice(25, 45))
  }
})
