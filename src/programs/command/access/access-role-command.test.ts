import { describe, expect, test } from 'vitest'
import { createProgram } from '../program.ts'
import { blockGrants } from './block-grants.ts'

const run = async (...args: readonly string[]): Promise<void> => {
  const program = await createProgram({ called: 'access' })
  await program.parseAsync(['node', 'althing', 'access', 'role', 'grant', 'r', ...args])
}
const grant = (...keys: readonly string[]) => run('read', ...keys)

describe('access role grant', () => {
  test('asks which keys before it calls anybody', async () => {
    await expect(grant()).rejects.toThrow(
      'no keys are given: use exactly one of --prefix TEXT, --key TEXT and --all',
    )
  })

  test.each([
    ['--all', /no permissions are given/],
    ['read --block queues', /--block cannot be combined/],
    ['--block queues --prefix a', /--block cannot be combined/],
    ['--block queue --block locks', /--block.*one of .*actors, .*queues/],
    ['--block constructor', /--block.*one of/],
    ['--block locks,', /--block.*one of/],
    ['--block queues:', /the name after queues:/],
    ['--block cron:nightly', /cannot be limited to one name/],
  ])('refuses %s', async (line, message) => {
    await expect(run(...line.split(' '))).rejects.toThrow(message)
  })

  test('grants the same for workflows as for transactions', () => {
    expect(blockGrants(['workflows'])).toEqual(blockGrants(['transactions']))
  })

  test('takes keys that are named in one way only', async () => {
    await expect(grant('--prefix', 'a', '--all')).rejects.toThrow(
      /^the keys are given twice: use exactly one of/,
    )
  })
})
