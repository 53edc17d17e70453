import { format } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'

/** As the first release printed it. */
const printed = `
sold true
stock stock/pears 5,stock/apples 2
put stock/figs
conflict none false
second holder null
holder billing false
readers 2
several a,b 2
with 2
permits 2 2
leader here true
settings 10 north 2
history rollback,write,write,schema
cron succeeded "a manual run" true
live 10.0.0.3:80
picked api-1
ids true uuid ulid
segment 7n
counter 42n
atomic true 100
latch 0
tree /workers/w-0000000000 0
closed 0
`

test('a program of the first release runs as it is', async () => {
  const lines: string[] = []
  const log = vi.spyOn(console, 'log').mockImplementation((...values) => {
    lines.push(format(...values))
  })
  onTestFinished(() => log.mockRestore())
  await import('./program.ts')
  expect(lines).toEqual(printed.trim().split('\n'))
})
