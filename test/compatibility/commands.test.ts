import { describe, expect, test } from 'vitest'
import { createProgram } from '../../src/cli/program.ts'
import { breaks } from './breaks.ts'
import { type CommandForm, commandForms } from './command-forms.ts'
import { readJson, releases } from './stored-data.ts'

const now = commandForms(await createProgram())

describe.each(releases)('a command of %s takes what it took', (release) => {
  const before = readJson<Readonly<Record<string, CommandForm>>>(`${release}/commands.json`)

  test.each(Object.entries(before))('althing %s', (name, { demands, ...form }) => {
    expect(breaks(form, now[name])).toEqual([])
    expect(demands).toEqual(expect.arrayContaining([...(now[name]?.demands ?? [])]))
  })
})
