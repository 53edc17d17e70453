// Sends a message, resumes an answer or stops it. This route only streams: the turn runs in `/api/work`.
import { getApp } from '../../../../lib/app.ts'
import { currentUser } from '../../../../lib/user.ts'

export const maxDuration = 60

async function handle(request: Request): Promise<Response> {
  const { chat } = await getApp()
  return await chat.handle(request, { user: await currentUser() })
}

export { handle as DELETE, handle as GET, handle as POST }
