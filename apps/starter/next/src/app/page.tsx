import { loadChat, loadReminders } from '../lib/db.ts'
import { currentUser } from '../lib/user.ts'
import { Chat } from './chat.tsx'

export const dynamic = 'force-dynamic'

export default async function Page() {
  const [user, id] = [await currentUser(), 'main']
  const [messages, reminders] = await Promise.all([loadChat(user, id), loadReminders(user)])
  return (
    <main>
      <h1>Chat</h1>
      <ul aria-label="Reminders">
        {reminders.map((reminder) => (
          <li key={reminder.id}>Reminder: {reminder.text}</li>
        ))}
      </ul>
      <Chat id={id} messages={messages} />
    </main>
  )
}
