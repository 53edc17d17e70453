import { open } from 'althing'
import { startApp } from '../app-target.ts'
import { compute, type Entry, timeoutMs } from '../entry.ts'

export const entry: Entry = {
  description: 'A replier on the bus that computes for 4 ms',
  start: startApp,
  async serve(url) {
    await (await open(url)).bus.reply('price', () => compute(4))
    return url
  },
  async connect(url) {
    const { bus } = await open(url)
    return { call: (index) => bus.request('price', index, { timeout: timeoutMs }) }
  },
}
