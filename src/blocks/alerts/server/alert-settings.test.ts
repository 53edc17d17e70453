import { expect, test } from 'vitest'
import { alertSettingsFrom } from './alert-settings.ts'

test('a mistake in one setting leaves the webhook and the other settings in use', () => {
  const values = { webhook: 'https://chat.test/hook', off: 'AlthingNoBackup' }
  expect(alertSettingsFrom({ values, version: 1, sealed: [] })).toMatchObject({
    webhook: values.webhook,
    problems: [expect.stringContaining('off of the configuration alerts is not used')],
  })
})
