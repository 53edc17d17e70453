import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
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

test('reads a stored token', () => {
  writeFileSync(join(folder, 'console.token'), '5f0c9a1e7b3d42868c21d0e94a7f6b35\n')
  expect(consoleTokenFor(folder, world)).toBe('5f0c9a1e7b3d42868c21d0e94a7f6b35')
})
