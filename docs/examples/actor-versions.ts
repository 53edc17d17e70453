import { open } from 'althing'

const althing = await open('memory:')
const users = althing.actors.open('users', {
  state: { emails: [] as string[] }, // version 1 had { email: '' }
  version: 2,
  migrate: ({ email }) => ({ emails: typeof email === 'string' ? [email] : [] }),
  methods: { emails: (self) => self.state.emails },
})
await users.host()
console.log(await users.call('ada', 'emails'))
await althing.close()
