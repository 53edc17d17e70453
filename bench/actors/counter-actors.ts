import type { Althing } from 'althing'
import { note } from './counters.ts'

export function openCounters({ actors }: Althing) {
  return actors.open('counters', {
    state: { counter: { count: 0, note } },
    methods: {
      get: (self) => self.state.counter.count,
      add: (self) => {
        const count = self.state.counter.count + 1
        self.set('counter', { count, note })
        return count
      },
      append: (self, message?: unknown) => {
        self.list('messages').push(message)
        return 1
      },
      length: (self) => self.list('messages').length(),
    },
  })
}
