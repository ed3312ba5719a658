// The state of a chat. It lives only in the page's memory.

import { useEffect, useRef, useState } from "preact/hooks";
import { errorMessage } from "../../components/dialog";
import { streamChat, type ChatEvent, type ChatRequest, type EndpointInstance, type TokenUsage } from "./gateway";

/** A question and the model's answer. */
export interface Turn {
  question: string;
  answer: string;
  reasoning: string;
  usage?: TokenUsage;
  /** The reason why the answer is incomplete. */
  ending?: "stopped" | "length" | "failed";
}

export interface Question {
  instance: EndpointInstance;
  secret: string;
  model: string;
  text: string;
  systemPrompt: string;
  maxTokens: number | undefined;
}

function withEvent(turn: Turn, { choices, usage }: ChatEvent): Turn {
  const { delta, finish_reason } = choices?.[0] ?? {};
  return {
    ...turn,
    answer: turn.answer + (delta?.content ?? ""),
    reasoning: turn.reasoning + (delta?.reasoning_content ?? ""),
    ...(usage && { usage }),
    ...(finish_reason === "length" && { ending: "length" }),
  };
}

function requestFor(earlier: readonly Turn[], { model, text, systemPrompt, maxTokens }: Question): ChatRequest {
  const messages: ChatRequest["messages"] = systemPrompt ? [{ role: "system", content: systemPrompt }] : [];
  // Many chat templates require the roles to alternate, so a question without an answer is left out.
  for (const { question, answer } of earlier.filter((turn) => turn.answer))
    messages.push({ role: "user", content: question }, { role: "assistant", content: answer });
  messages.push({ role: "user", content: text });
  return { model, messages, ...(maxTokens && { max_tokens: maxTokens }) };
}

export function useConversation() {
  const [turns, setTurns] = useState<readonly Turn[]>([]);
  const [problem, setProblem] = useState<string>();
  const [isAnswering, setAnswering] = useState(false);
  const running = useRef<AbortController | undefined>(undefined);
  const stop = () => running.current?.abort();
  useEffect(() => stop, []);

  /** Asks a question. Returns false if it failed before any answer, in which case it is not part of the conversation. */
  const ask = async (question: Question): Promise<boolean> => {
    const { signal } = (running.current = new AbortController());
    let turn: Turn = { question: question.text, answer: "", reasoning: "" };
    const show = (next: Turn) => setTurns([...turns, (turn = next)]);
    show(turn);
    setProblem(undefined);
    setAnswering(true);
    try {
      for await (const event of streamChat(question.instance, question.secret, requestFor(turns, question), signal))
        show(withEvent(turn, event));
    } catch (error) {
      show({ ...turn, ending: signal.aborted ? "stopped" : "failed" });
      if (!signal.aborted) setProblem(errorMessage(error));
    }
    setAnswering(false);
    const isRefused = turn.ending === "failed" && !turn.answer && !turn.reasoning;
    if (isRefused) setTurns(turns);
    return !isRefused;
  };

  const clear = () => (setTurns([]), setProblem(undefined));
  return { turns, problem, isAnswering, ask, stop, clear };
}
