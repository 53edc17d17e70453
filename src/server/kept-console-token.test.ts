import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { NodeRandom } from '../world/random.ts'
import { consoleTokenFor, keepConsoleToken } from './kept-console-token.ts'

const world = { random: new NodeRandom() }
let folder: string

beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'althing-token-'))))
afterEach(() => {
  vi.unstubAllEnvs()
  rmSync(folder, { recursive: true })
})

test('a generated token outlasts a restart, in a file that only its owner can read', () => {
  const token = consoleTokenFor(folder, world)
  expect(consoleTokenFor(folder, world)).not.toBe(token)
  keepConsoleToken(folder, token)
  expect(consoleTokenFor(folder, world)).toBe(token)
  expect(statSync(join(folder, 'console.token')).mode & 0o777).toBe(0o600)
})

test('a token from the environment is checked, and is not written down', () => {
  vi.stubEnv('ALTHING_CONSOLE_TOKEN', 'short')
  expect(() => consoleTokenFor(folder, world)).toThrow('at least 16')
  vi.stubEnv('ALTHING_CONSOLE_TOKEN', 'the-token-of-the-console')
  keepConsoleToken(folder, consoleTokenFor(folder, world))
  expect(consoleTokenFor(folder, world)).toBe('the-token-of-the-console')
  expect(existsSync(join(folder, 'console.token'))).toBe(false)
})
