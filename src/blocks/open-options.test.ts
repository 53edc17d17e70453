import { expect, onTestFinished, test, vi } from 'vitest'
import { localPlaceOf } from '../engines/open/open-engine.ts'
import { open, type OpenOptions } from './althing.ts'

test("open refuses an option that it does not know, and warns of one in a folder's URL", async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  await expect(open('memory:', { keepRevisions: 2 } as OpenOptions)).rejects.toThrow(
    'keepRevisions is not an option',
  )
  localPlaceOf('file:./data?cacheBytes=1024', {})
  expect(warn.mock.lastCall?.[0]).toMatch(/takes no options/)
})
