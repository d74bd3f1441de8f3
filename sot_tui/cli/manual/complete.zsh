#compdef sot-tui sotd
_sot_tui() {
  local program=${${(Q)words[1]}/#\~/$HOME} result=1
  local -a candidates described
  candidates=(${(f)"$(${program/%sotd/sot-tui} completion -- "${(@Q)words[1,CURRENT-1]}" "$PREFIX" 2> /dev/null)"})
  described=(${${candidates:#:*}/$'\t'/:})
  _describe sot-tui described -M 'm:{a-zA-Z}={A-Za-z}' && result=0
  compset -P '--*='
  (( ${candidates[(Ie):files]} )) && _files && result=0
  (( ${candidates[(Ie):folders]} )) && _files -/ && result=0
  return result
}
if [[ $funcstack[1] == _sot* ]]; then
  _sot_tui "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
  compdef _sot_tui sot-tui sotd
fi
