import {useEffect, useState} from 'preact/hooks'
import {ask, problemFrom, type Problem} from '../api/client'
import type {CheckedDraft, Draft} from '../api/types'

/** The pause in typing that triggers a check, and the delay before a failed check is retried. Both are in milliseconds. */
const typingPause = 350
const retryTime = 3000

export interface Check {
  /** The latest answer, which may be about an earlier text. */
  checked: CheckedDraft | undefined
  isCurrent: boolean
  /** Why the text could not be checked. */
  problem: Problem | undefined
  again: () => void
}

/** useCheck asks the server to validate the text whenever the user pauses typing. */
export function useCheck(text: string): Check {
  const [answer, setAnswer] = useState<{text: string; round: number; checked?: CheckedDraft; problem?: Problem}>()
  const [round, setRound] = useState(0)
  useEffect(() => {
    let isWanted = true
    const check = async (): Promise<void> => {
      try {
        const checked = await ask<CheckedDraft>('/drafts/check', {text} satisfies Draft)
        if (isWanted) setAnswer({text, round, checked})
      } catch (error) {
        if (!isWanted) return
        const problem = problemFrom(error)
        setAnswer({text, round, problem})
        if (problem.isTransient) timer = setTimeout(check, retryTime)
      }
    }
    let timer = setTimeout(check, answer && answer.text !== text ? typingPause : 0)
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [text, round])
  return {checked: answer?.checked, problem: answer?.problem, isCurrent: answer?.text === text && answer.round === round, again: () => setRound(round + 1)}
}
