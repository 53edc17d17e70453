import { spawn } from 'node:child_process'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { spawnReason } from './spawn-reason.ts'

const folder = mkdtempSync(join(tmpdir(), 'althing-spawn-'))
afterAll(() => rmSync(folder, { recursive: true }))

function script(name: string, text: string, mode: number): string {
  const file = join(folder, name)
  writeFileSync(file, text)
  chmodSync(file, mode)
  return file
}

async function reasonFor(file: string): Promise<string> {
  const error = await new Promise<Error>((resolve) => spawn(file, []).once('error', resolve))
  return spawnReason(file, error)
}

test('a program that cannot be started is told why, and what to do', async () => {
  const plain = script('plain.sh', '#!/bin/sh\n', 0o644)
  expect(await reasonFor(plain)).toBe(
    `it is not executable: chmod +x ${plain}, or run it by its interpreter, such as sh ${plain}`,
  )
  expect(await reasonFor(folder)).toBe('it is a folder')
  expect(await reasonFor(join(folder, 'none'))).toBe('there is no such file')
  expect(await reasonFor('no-such-command')).toContain('is it in a folder of PATH?')
  expect(await reasonFor(script('far.sh', '#! /opt/none/sh -e\n', 0o755))).toBe(
    'its first line names /opt/none/sh, which is not on this machine',
  )
  expect(await reasonFor(script('windows.sh', '#!/bin/sh\r\necho a\r\n', 0o755))).toContain(
    'it has Windows line endings',
  )
})
