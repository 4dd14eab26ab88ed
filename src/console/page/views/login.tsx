/** Asks for a user's name and password. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Notice } from '../components.tsx';
import { login } from '../api-client.ts';
import { adoptLoginsFromTabs } from '../session.ts';
import { t } from '../texts.ts';

export function LoginPage({ onDone }: { onDone: () => void }): JSX.Element {
  return (
    <main class="login">
      <section>
        <h1>{t.login.title}</h1>
        <LoginForm onDone={onDone} />
      </section>
    </main>
  );
}

/** Finishes after a successful login, including one in another tab. */
export function LoginForm({ onDone }: { onDone: () => void }): JSX.Element {
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const [error, setError] = useState('');
  useEffect(adoptLoginsFromTabs, []);
  const submit = async (): Promise<void> => {
    setError('');
    try {
      await login(name, password);
      onDone();
    } catch (problem) {
      setError((problem as Error).message);
    }
  };
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        void submit();
      }}
    >
      <p>{t.login.about}</p>
      <label>
        {t.login.name}
        <input
          name="username"
          autocomplete="username"
          required
          value={name}
          onInput={(event) => setName(event.currentTarget.value)}
        />
      </label>
      <label>
        {t.login.password}
        <input
          type="password"
          name="password"
          autocomplete="current-password"
          value={password}
          onInput={(event) => setPassword(event.currentTarget.value)}
        />
      </label>
      {error !== '' && <Notice kind="bad">{error}</Notice>}
      <button type="submit" class="primary">
        {t.login.button}
      </button>
    </form>
  );
}
