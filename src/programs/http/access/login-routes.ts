import { z } from 'zod'
import { refusal } from '../../../core/contracts/errors.ts'
import { currentCaller } from '../../../server/http/access/caller-context.ts'
import type { LoginSessions } from './login-sessions.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'

const login = z.object({
  user: z.string().describe("the caller's user name; empty while access control is off"),
  accessControl: z.boolean().describe('whether callers have to sign in'),
})

/** For the console: a browser signs in once, and is known by a cookie from then on. Programs send `Authorization` with each request instead. */
export function loginRoutes(logins: () => LoginSessions, shown: () => z.output<typeof login>): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/login',
      id: 'getLogin',
      tag: 'access',
      summary: "Returns the caller's identity",
      answer: { json: login },
      handle: async () => shown(),
    }),
    plainRoute({
      at: 'POST /api/v1/login',
      id: 'login',
      tag: 'access',
      summary: 'Signs a browser in by setting a session cookie',
      description:
        'Send `Authorization: Bearer TOKEN`, or use HTTP Basic authentication with a user name and password.',
      answer: { json: login },
      handle: async ({ context }) => {
        if (context.req.header('authorization') === undefined)
          throw refusal('unauthenticated', 'the Authorization header is missing')
        context.header('Set-Cookie', logins().begin(currentCaller().principal, context.req.header('origin')))
        return shown()
      },
    }),
    plainRoute({
      at: 'DELETE /api/v1/login',
      id: 'logout',
      tag: 'access',
      summary: 'Signs the browser out',
      access: 'open',
      answer: { json: z.object({ ok: z.boolean() }) },
      handle: async ({ context }) => {
        context.header('Set-Cookie', logins().end(context.req.raw))
        return { ok: true }
      },
    }),
  ]
}
