import { z } from 'zod'
import { refusal } from '../../../core/contracts/errors.ts'
import { currentCaller } from '../../../server/http/access/caller-context.ts'
import type { LoginSessions } from './login-sessions.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'

const login = z.object({
  user: z.string().describe("the caller's user name; empty while access control is off"),
  accessControl: z.boolean().describe('whether callers have to sign in'),
})

/** The routes by which a browser signs in to the console, and gets a cookie. Other clients send `Authorization`. */
export function loginRoutes(logins: () => LoginSessions, identity: () => z.output<typeof login>): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/login',
      id: 'getLogin',
      tag: 'access',
      summary: "Returns the caller's identity",
      answer: { json: login },
      handle: async () => identity(),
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
        return identity()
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
