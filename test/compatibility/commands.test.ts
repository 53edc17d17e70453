import { test } from 'vitest'
import { createProgram } from '../../src/programs/command/program.ts'
import { breaks } from './breaks.ts'
import { type CommandForm, commandForms } from './command-forms.ts'
import { expectOnlyRemovals, removals } from './removals.test-support.ts'
import { newestRecording, readJson } from './stored-data.ts'

test(`each command of ${newestRecording} takes what it took`, async () => {
  const now = commandForms(await createProgram())
  const before = readJson<Readonly<Record<string, CommandForm>>>(`${newestRecording}/commands.json`)
  const found = Object.entries(before).flatMap(([name, { demands, ...form }]) => [
    ...breaks(form, now[name], name),
    ...(now[name]?.demands ?? [])
      .filter((each) => !demands.includes(each))
      .map((each) => `${name}: demands ${each}`),
  ])
  expectOnlyRemovals(found, removals.commands)
})
