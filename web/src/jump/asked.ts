import {signal} from '@preact/signals'
import {useEffect} from 'preact/hooks'
import {visits} from '../router'

const asked = signal<{command: string; visit: number} | undefined>()

/** askFor tells the newly opened screen to show a command's dialog when it is ready. The user must still confirm the command. */
export function askFor(command: string): void {
  asked.value = {command, visit: visits.peek()}
}

/** useAsked calls open when the user has jumped to one of these commands. */
export function useAsked(commands: string[], open: (command: string) => void): void {
  const wish = asked.value
  const command = wish?.visit === visits.value && commands.includes(wish.command) ? wish.command : undefined
  useEffect(() => {
    if (command === undefined) return
    asked.value = undefined
    open(command)
  }, [command])
}
