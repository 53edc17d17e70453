import { z } from 'zod'
import { operation } from '../api/operations.ts'
import type { Start } from './service-parts.ts'

/** `notifications`. They arrive as tells from the posting agent. */
export const startNotifications: Start = ({ agents }) => [
  operation({
    name: 'notifications',
    route: 'GET /notifications',
    caller: 'agent',
    form: z.strictObject({}),
    run: async (_, { as }) => ({ notifications: await agents.mailbox(as, 'notifications') }),
  }),
]
