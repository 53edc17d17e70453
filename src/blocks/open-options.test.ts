import { expect, onTestFinished, test, vi } from 'vitest'
import { localPlaceOf } from '../engines/open/open-engine.ts'
import { open, type OpenOptions } from './althing.ts'

test('open warns of an option that it does not know, and still opens', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  for (const options of [{ timeout: '1s' }, { keepRevisions: 2 }])
    await (await open('memory:', options as OpenOptions)).close()
  expect(warn.mock.calls).toMatchObject([[expect.stringMatching(/^keepRevisions is not an option/), {}]])
  localPlaceOf('file:./data?cacheBytes=1024', {})
  expect(warn.mock.lastCall?.[0]).toMatch(/takes no options/)
})
