#compdef sot-tui sotd
_sot_tui() {
  local program=${${(Q)words[1]}/#\~/$HOME} result=1
  local -a found named
  found=(${(f)"$(${program/%sotd/sot-tui} completion -- "${(@Q)words[1,CURRENT-1]}" "$PREFIX" 2> /dev/null)"})
  named=(${${found:#:*}/$'\t'/:})
  _describe sot-tui named -M 'm:{a-zA-Z}={A-Za-z}' && result=0
  compset -P '--*='
  (( ${found[(Ie):files]} )) && _files && result=0
  (( ${found[(Ie):folders]} )) && _files -/ && result=0
  return result
}
if [[ $funcstack[1] == _sot* ]]; then
  _sot_tui "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
  compdef _sot_tui sot-tui sotd
fi
